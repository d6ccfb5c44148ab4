#!/bin/sh
# A job that stands in the crontab of several machines, and that one of them does:
#     PATH=/usr/local/bin:/usr/bin:/bin
#     LOCKER_NODES=10.0.0.1,10.0.0.2,10.0.0.3
#     5 2 * * *  nightly.sh /srv/reports
set -eu
folder=${1:?"usage: nightly.sh FOLDER"}

# Begin again under the lock. Nobody else gets it for a minute, however short the work is: a machine
# whose clock is late comes too late. When there is no lock to be had, cron mails why.
if [ "${LOCKER_KEY-}" != nightly ]; then
	status=0
	said=$(locker run nightly --at-least 1m -- "$0" "$@" 2>&1) || status=$?
	case $status:$said in
	124:*"held by another"*) exit 0 ;; # cron would mail any output
	esac
	printf '%s\n' "$said"
	exit $status
fi

# The work. It is stopped before somebody else can have the lock. The token is greater with each
# holder: a database would be told to refuse a smaller one than it has seen.
today=$(date -u +%Y-%m-%d)
echo "by $(uname -n), token $LOCKER_TOKEN" >"$folder/.$today.$LOCKER_TOKEN"
mv "$folder/.$today.$LOCKER_TOKEN" "$folder/$today"
echo "done now"

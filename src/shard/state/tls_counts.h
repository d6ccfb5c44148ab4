/* What a node counts of TLS, for INFO. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

/* Of clients: written by the thread of their handshakes (node/door.c), read by any. */
struct tls_counts {
	_Atomic uint64_t done, failed; /* handshakes */
	_Atomic uint64_t dropped;      /* handshakes that gave way to others, or took too long */
	_Atomic uint64_t reload_errors;
	_Atomic bool refused; /* the files that are there now could not be used */
	/* Seconds since 1970; 0: there is no such certificate. */
	_Atomic int64_t cert_until, ca_until;
	/* The same towards other nodes, by the control thread (node/peer_tls.c). */
	_Atomic uint64_t peer_reload_errors;
	_Atomic bool peer_refused;
	_Atomic int64_t peer_cert_until, peer_ca_until;
	/* Low half: the id of the secret that is used. High half: of a second one. 0: none. */
	_Atomic uint64_t secret_ids;
};

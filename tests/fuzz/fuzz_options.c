/* Lines of options: refused with a sentence, or printed as lines that mean the same. */
#include "node/config.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { TEXT_MAX = 8192 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct config cfg;
	static struct config again;
	static char printed[16384];
	char why[1024] = "";
	if (size > TEXT_MAX)
		return 0;
	char *text = malloc(size + 1);
	CHECK(text != NULL);
	if (size > 0)
		memcpy(text, data, size);
	text[size] = '\0';
	int r = config_embedded(&cfg, text, why, sizeof why);
	free(text);
	if (r != 0) {
		CHECK(why[0] != '\0');
		return 0;
	}
	/* No file can say a value that has both kinds of quotation marks. */
	bool mixed = memchr(data, '"', size) != NULL && memchr(data, '\'', size) != NULL;
	if (mixed)
		return 0;
	FILE *f = fmemopen(printed, sizeof printed, "w");
	CHECK(f != NULL);
	config_print(&cfg, f);
	CHECK(fclose(f) == 0);
	CHECK(config_embedded(&again, printed, why, sizeof why) == 0);
	CHECK(again.n_masters == cfg.n_masters && again.max_lease_ms == cfg.max_lease_ms);
	CHECK(strcmp(again.state_dir, cfg.state_dir) == 0);
	CHECK(strcmp(again.listen, cfg.listen) == 0);
	CHECK(strcmp(again.tls_cert, cfg.tls_cert) == 0);
	CHECK(again.output_limit_bytes == cfg.output_limit_bytes);
	return 0;
}

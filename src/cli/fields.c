#include "fields.h"

int64_t field_int(const struct resp_value *map, const char *name, int64_t otherwise)
{
	const struct resp_value *v = resp_map_get(map, name);

	return v && v->type == RESP_INT ? v->num : otherwise;
}

struct bytes field_bytes(const struct resp_value *map, const char *name)
{
	const struct resp_value *v = resp_map_get(map, name);

	return v && (v->type == RESP_BULK || v->type == RESP_SIMPLE) ? v->str : (struct bytes){};
}

void field_text(const struct resp_value *map, const char *name, char *ret, size_t bytes)
{
	struct bytes text = field_bytes(map, name);
	size_t n = 0;

	for (; n < text.len && n + 1 < bytes; n++) {
		uint8_t c = text.p[n];

		ret[n] = c >= 0x20 && c < 0x7F ? (char)c : '?';
	}
	ret[n] = '\0';
}

/* Takes the place of first.c where the sources come without their history. */
#include "release.h"

const struct release_code *const release_first = NULL;

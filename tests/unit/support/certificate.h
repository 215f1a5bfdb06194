/* A key and a self-signed certificate for TLS tests. */
#ifndef TORC_TESTS_CERTIFICATE_H
#define TORC_TESTS_CERTIFICATE_H

#include <stdio.h>

/* Writes both in PEM format. The certificate is valid from a minute ago, for a day. */
void certificate_write(FILE *file);

#endif

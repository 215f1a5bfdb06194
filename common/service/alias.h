/* The names of Redis's and Valkey's programs, by which Torc's programs can also be called. */
#ifndef TORC_SERVICE_ALIAS_H
#define TORC_SERVICE_ALIAS_H

/* If the path `program` ends in such a name, prints that program's form of version line, and returns true. */
bool alias_print_version(const char *program);

#endif

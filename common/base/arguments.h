/* The command line, which every user of the machine can read with ps. */
#ifndef TORC_BASE_ARGUMENTS_H
#define TORC_BASE_ARGUMENTS_H

/* Returns a copy of argv that lives as long as the process, and erases the original from the first word that
 * may be a secret or introduce one. Call it once, before anything keeps a pointer into argv. */
char **arguments_hide_secrets(int argc, char **argv);

#endif

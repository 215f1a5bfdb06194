/* The command line, which every user of the machine can read with ps. */
#ifndef TORC_BASE_ARGUMENTS_H
#define TORC_BASE_ARGUMENTS_H

/* Returns a copy of argv that lives as long as the process, and erases the original from the first word that
 * may be a secret or introduce one. Call it once, before anything keeps a pointer into argv. */
char **arguments_hide_secrets(int argc, char **argv);
/* Whether the word is a URL of Redis, a connection string with password=, or login@host:port. A tool that
 * does not take it must refuse it without repeating it. */
bool argument_may_have_login(const char *word);

#endif

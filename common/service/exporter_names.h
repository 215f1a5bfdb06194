/* The names that redis_exporter gives to INFO's fields. Public dashboards and alert rules use them. */
#ifndef TORC_SERVICE_EXPORTER_NAMES_H
#define TORC_SERVICE_EXPORTER_NAMES_H

struct exporter_name {
    const char *field;  /* NULL ends a table */
    const char *metric; /* without "redis_"; NULL: the same as the field */
    bool is_counter;
    bool has_twin;  /* torc_<field> is exported too, because a release had only that name */
    double divisor; /* converts the unit; 0: none */
};

extern const struct exporter_name exporter_names[];
extern const struct exporter_name exporter_replica_names[]; /* these have the primary's address as labels */

#endif

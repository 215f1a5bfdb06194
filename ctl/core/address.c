/* The syntax is that of the record and the slot map. */
#include "ctl/core/address.h"
#include "common/metrics/info_text.h"
#include <stdio.h>
#include <sys/stat.h>

struct address address_make(const char *host, unsigned port) {
    struct address a = {.port = (uint16_t)port};
    snprintf(a.host, sizeof(a.host), "%s", host);
    snprintf(a.text, sizeof(a.text), strchr(host, ':') ? "[%s]:%u" : "%s:%u", a.host, a.port);
    return a;
}

bool address_parse(struct address *out, const char *text) {
    *out = (struct address){0};
    snprintf(out->text, sizeof(out->text), "%s", text);
    return slot_map_parse_address(slice_of(text), out->host, &out->port);
}

bool address_is_socket(const char *text) {
    struct stat file;
    return stat(text, &file) == 0 && S_ISSOCK(file.st_mode);
}

bool address_of_replica(struct address *out, struct slice value) {
    char host[sizeof(out->host)];
    struct slice ip = info_text_item(value, "ip");
    int64_t port = info_text_number(info_text_item(value, "port"));
    if (ip.len == 0 || port <= 0) return false;
    snprintf(host, sizeof(host), "%.*s", (int)ip.len, ip.ptr);
    *out = address_make(host, (unsigned)port);
    return true;
}

/* Encoding and decoding of register messages (message.h lists them). The same field codecs write the state
 * file.
 *
 *      number   8 bytes, little-endian
 *      id       length byte (0 or 40), hex digits
 *      ballot   counter, nonce, id
 *      members  count byte, ids
 *      value    kind byte; unless NO_VALUE: members, a change id per member, length, bytes
 *
 * Input is untrusted, so every length is checked against the bytes that remain. */
#include "sentinel/register/message.h"
#include <ctype.h>

#define FORMAT 1
static const char magic[] = {'T', 'R', 'E', 'G'};

/* --- fields --- */

void encode_number(struct buf *out, uint64_t number) {
    for (int i = 0; i < 8; i++)
        buf_append_char(out, (char)(number >> 8 * i & 0xff));
}

bool decode_number(struct slice *from, uint64_t *number) {
    if (from->len < 8) return false;
    *number = 0;
    for (int i = 0; i < 8; i++)
        *number |= (uint64_t)(unsigned char)from->ptr[i] << 8 * i;
    *from = (struct slice){from->ptr + 8, from->len - 8};
    return true;
}

static void encode_id(struct buf *out, const char *id) {
    size_t len = strlen(id);
    buf_append_char(out, (char)len);
    buf_append(out, id, len);
}

bool decode_id(struct slice *from, char id[REGISTER_ID_LEN + 1]) {
    if (from->len == 0) return false;
    size_t len = (unsigned char)from->ptr[0];
    if ((len != 0 && len != REGISTER_ID_LEN) || from->len < 1 + len) return false;
    for (size_t i = 1; i <= len; i++)
        if (!isxdigit((unsigned char)from->ptr[i])) return false;
    memcpy(id, from->ptr + 1, len);
    id[len] = '\0';
    *from = (struct slice){from->ptr + 1 + len, from->len - 1 - len};
    return true;
}

void encode_ballot(struct buf *out, const struct ballot *b) {
    encode_number(out, b->counter);
    encode_number(out, b->nonce);
    encode_id(out, b->id);
}

bool decode_ballot(struct slice *from, struct ballot *b) {
    memset(b, 0, sizeof(*b));
    return decode_number(from, &b->counter) && b->counter <= BALLOT_MAX && decode_number(from, &b->nonce) &&
           decode_id(from, b->id);
}

void encode_members(struct buf *out, const struct register_members *m) {
    buf_append_char(out, (char)m->count);
    for (unsigned i = 0; i < m->count; i++)
        encode_id(out, m->id[i]);
}

bool decode_members(struct slice *from, struct register_members *m) {
    memset(m, 0, sizeof(*m));
    if (from->len == 0 || (unsigned char)from->ptr[0] > REGISTER_MEMBERS_MAX) return false;
    unsigned count = (unsigned char)from->ptr[0];
    *from = (struct slice){from->ptr + 1, from->len - 1};
    for (; m->count < count; m->count++)
        if (!decode_id(from, m->id[m->count]) || m->id[m->count][0] == '\0' ||
            members_find(m, m->id[m->count]) >= 0)
            return false;
    return true;
}

enum { NO_VALUE, PLAIN_VALUE, SEAL };

void encode_value(struct buf *out, const struct register_value *v) {
    buf_append_char(out, (char)(v == NULL ? NO_VALUE : v->seal ? SEAL : PLAIN_VALUE));
    if (v == NULL) return;
    encode_members(out, &v->members);
    for (unsigned i = 0; i < v->members.count; i++)
        encode_number(out, v->change_ids[i]);
    encode_number(out, v->len);
    buf_append(out, v->bytes, v->len);
}

bool decode_value(struct slice *from, struct register_value **v) {
    struct register_members members;
    uint64_t change_ids[REGISTER_MEMBERS_MAX], len;
    *v = NULL;
    if (from->len == 0 || (unsigned char)from->ptr[0] > SEAL) return false;
    char kind = from->ptr[0];
    *from = (struct slice){from->ptr + 1, from->len - 1};
    if (kind == NO_VALUE) return true;
    if (!decode_members(from, &members) || members.count == 0) return false;
    for (unsigned i = 0; i < members.count; i++)
        if (!decode_number(from, &change_ids[i])) return false;
    if (!decode_number(from, &len) || len > from->len || len > REGISTER_VALUE_MAX) return false;
    *v = value_create((struct slice){from->ptr, len}, &members, kind == SEAL);
    memcpy((*v)->change_ids, change_ids, members.count * sizeof(*change_ids));
    *from = (struct slice){from->ptr + len, from->len - len};
    return true;
}

/* --- messages --- */

void message_encode(const struct message *m, struct buf *out) {
    buf_append(out, magic, sizeof(magic));
    buf_append_char(out, FORMAT);
    buf_append_char(out, (char)m->kind);
    encode_number(out, m->deployment);
    encode_number(out, m->configuration);
    encode_ballot(out, &m->ballot);
    encode_ballot(out, &m->other);
    encode_value(out, m->value);
}

static bool needs_value(enum message_kind kind) {
    return kind == MESSAGE_PROMISE || kind == MESSAGE_ACCEPT || kind == MESSAGE_CHOSEN;
}

bool message_decode(struct message *m, struct slice bytes, struct buf *error) {
    *m = (struct message){0};
    if (bytes.len < sizeof(magic) + 2 || memcmp(bytes.ptr, magic, sizeof(magic)) != 0) {
        buf_append_str(error, "not a register message");
        return false;
    }
    if (bytes.ptr[sizeof(magic)] != FORMAT || (unsigned char)bytes.ptr[sizeof(magic) + 1] >= MESSAGE_KINDS) {
        buf_append_str(error, "unknown message format or kind; the sender may run another release");
        return false;
    }
    m->kind = (enum message_kind)bytes.ptr[sizeof(magic) + 1];
    struct slice rest = {bytes.ptr + sizeof(magic) + 2, bytes.len - sizeof(magic) - 2};
    if (decode_number(&rest, &m->deployment) && decode_number(&rest, &m->configuration) &&
        decode_ballot(&rest, &m->ballot) && decode_ballot(&rest, &m->other) &&
        decode_value(&rest, &m->value) && rest.len == 0 && (m->value != NULL || !needs_value(m->kind)))
        return true;
    value_unref(&m->value);
    buf_append_str(error, "malformed register message");
    return false;
}

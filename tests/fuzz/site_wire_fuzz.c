/* Fuzzes the decoder of links between sites (server/repl/core/site_wire.h).
 *
 * The first byte is the size of the parts in which input arrives. The rest is used three times: as what the
 * decoder receives; as data for the encoder, which must come out unchanged; and in that encoded form with one
 * byte altered, which leads deep into the decompression. */
#include "common/base/buf.h"
#include "common/base/panic.h"
#include "common/record/record.h"
#include "server/repl/core/site_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define OUTPUT_MAX ((size_t)2 << 20) /* a few bytes can expand to gigabytes, which only takes time */
#define REPEATS    40                /* so that a short input can fill more than one piece */

struct decoded {
    struct buf data;
    unsigned notes;
    bool stopped;
};

static void check_line(struct slice line, struct decoded *out) {
    struct site_note note;
    must(line.len <= SITE_WIRE_LINE_MAX && line.ptr[line.len - 1] == '\n');
    if (!site_line_is_note(line) || !site_note_parse(line, &note)) return;
    must(note.kind == SITE_NOTE_MARK || (note.id.len == RECORD_ID_LEN && note.member.len == RECORD_ID_LEN));
    out->notes += note.offset == out->data.len; /* all data that was flushed before it has come out */
}

static void drain(struct site_decoder *d, struct decoded *out) {
    while (!out->stopped) {
        struct slice piece;
        switch (site_decoder_next(d, &piece)) {
        case SITE_PIECE_NONE: return;
        case SITE_PIECE_INVALID: out->stopped = true; break;
        case SITE_PIECE_LINE: check_line(piece, out); break;
        case SITE_PIECE_DATA:
            must(piece.len <= SITE_WIRE_DATA_MAX);
            buf_append_slice(&out->data, piece);
            out->stopped = out->data.len > OUTPUT_MAX;
            break;
        }
    }
}

static void decode(struct slice wire, size_t part, struct decoded *out) {
    struct site_decoder *d = site_decoder_create();
    buf_clear(&out->data);
    *out = (struct decoded){.data = out->data};
    for (size_t at = 0; at < wire.len && !out->stopped; at += part) {
        site_decoder_add(d, (struct slice){wire.ptr + at, wire.len - at < part ? wire.len - at : part});
        drain(d, out);
    }
    site_decoder_destroy(&d);
}

static void encode(struct slice input, struct buf *data, struct buf *wire) {
    const struct slice id = SLICE("0123456789abcdef0123456789abcdef01234567");
    struct site_encoder *e = site_encoder_create();
    struct resp_pool pool;
    struct resp_writer w;
    resp_pool_init(&pool);
    resp_writer_init(&w, &pool);
    for (int i = 0; i < REPEATS; i++) {
        site_encoder_add(e, input, &w);
        buf_append_slice(data, input);
        if (i != 0 && i != REPEATS - 1) continue;
        site_encoder_flush(e, &w);
        site_note_write(&(struct site_note){i ? SITE_NOTE_RELAY : SITE_NOTE_MARK, data->len, 1, id, id}, &w);
    }
    resp_writer_move(&w, wire);
    resp_writer_deinit(&w);
    resp_pool_deinit(&pool);
    site_encoder_destroy(&e);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < 4 || size > OUTPUT_MAX / REPEATS) return 0;
    struct slice input = {(const char *)data + 1, size - 1};
    size_t part = 1 + (size_t)data[0] * data[0];
    struct decoded out = {0};
    struct buf plain = {0}, wire = {0};
    decode(input, part, &out);

    encode(input, &plain, &wire);
    decode(buf_slice(&wire), part, &out);
    must(!out.stopped && out.notes == 2 && slice_eq(buf_slice(&out.data), buf_slice(&plain)));

    must(wire.len > 0);
    wire.ptr[(data[1] | (size_t)data[2] << 8) % wire.len] = (char)data[3];
    decode(buf_slice(&wire), part, &out);
    buf_deinit(&out.data);
    buf_deinit(&plain);
    buf_deinit(&wire);
    return 0;
}

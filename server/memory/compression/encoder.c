/* LZ4-HC, whose index of the dictionary is built once and attached to each compression. Every value is a
 * block of its own that refers only to the dictionary and to itself. */
#include "server/memory/compression/encoder.h"
#include "common/base/mem.h"
#include "server/value/compressed.h"
#define LZ4_HC_STATIC_LINKING_ONLY /* for LZ4_attach_HC_dictionary */
#include <lz4hc.h>

/* A shared LZ4 before 1.10 does not export this function. Then the index is copied for each value. */
#pragma weak LZ4_attach_HC_dictionary

#define LEVEL           4 /* higher ones take twice the time, and gain 1 % */
#define SAVED_SHARE_MIN 8 /* a value must shrink by one part in so many */

struct value_encoder {
    struct dictionary *dictionary;
    LZ4_streamHC_t *index, *stream; /* owned */
    /* Room for any result: after a failure, LZ4 would clear all of `stream`. */
    char block[LZ4_COMPRESSBOUND(COMPRESSIBLE_BYTES_MAX)];
};

static LZ4_streamHC_t *stream_create(void) {
    LZ4_streamHC_t *stream = LZ4_initStreamHC(mem_alloc(sizeof(*stream)), sizeof(*stream));
    must(stream != NULL);
    LZ4_resetStreamHC_fast(stream, LEVEL);
    return stream;
}

struct value_encoder *value_encoder_create(struct dictionary *dictionary) {
    struct value_encoder *encoder = mem_alloc(sizeof(*encoder));
    dictionary_hold(dictionary);
    encoder->dictionary = dictionary;
    encoder->index = stream_create();
    encoder->stream = stream_create();
    LZ4_loadDictHC(encoder->index, dictionary->bytes, (int)dictionary->len);
    return encoder;
}

void value_encoder_destroy(struct value_encoder **encoder) {
    struct value_encoder *e = *encoder;
    if (e == NULL) return;
    dictionary_release(e->dictionary);
    mem_free(e->index);
    mem_free(e->stream);
    explicit_bzero(e->block, sizeof(e->block));
    mem_free(e);
    *encoder = NULL;
}

struct dictionary *value_encoder_dictionary(const struct value_encoder *encoder) {
    return encoder->dictionary;
}

size_t value_encoder_memory(void) {
    return mem_good_size(sizeof(struct value_encoder)) + 2 * mem_good_size(sizeof(LZ4_streamHC_t));
}

bool value_encoder_compress(struct value_encoder *encoder, struct slice value, struct slice *block) {
    must(value.len <= COMPRESSIBLE_BYTES_MAX);
    if (LZ4_attach_HC_dictionary) {
        LZ4_resetStreamHC_fast(encoder->stream, LEVEL);
        LZ4_attach_HC_dictionary(encoder->stream, encoder->index);
    } else {
        *encoder->stream = *encoder->index;
    }
    int len = LZ4_compress_HC_continue(encoder->stream, value.ptr, encoder->block, (int)value.len,
                                       (int)sizeof(encoder->block));
    must(len > 0);
    *block = (struct slice){encoder->block, (size_t)len};
    return COMPRESSED_HEADER_BYTES + block->len <= value.len - value.len / SAVED_SHARE_MIN;
}

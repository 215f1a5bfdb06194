/* For phrases and slop, each child of an intersection is an operand: the list of its matching words, whose
 * positions are read together and only forward. */
#include "server/search/query/position.h"
#include "server/search/index/spans.h"
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#define NO_POSITION       UINT32_MAX
#define SCANNED_CHILDREN  16         /* in a wider union, the matching children are taken from its heap */
#define DOCUMENT_WORK_MAX (16 << 20) /* a query cannot yield within a document */

/* --- matching nodes --- */

static void collect_from_heap(const struct search_node *node, size_t at, struct search_nodes *found) {
    if (at >= node->group.order_count || node->group.order[at] >> SEARCH_CHILD_BITS != node->state) return;
    found->items[found->count++] = search_order_child(node, at);
    collect_from_heap(node, 2 * at + 1, found);
    collect_from_heap(node, 2 * at + 2, found);
}

static int compare_nodes(const void *a, const void *b) {
    const struct search_node *x = *(struct search_node *const *)a, *y = *(struct search_node *const *)b;
    return x->id == y->id ? slice_cmp(x->text, y->text) : x->id < y->id ? -1 : 1;
}

struct search_nodes search_matching_children(struct search_node *node) {
    if (node->kind == SEARCH_NODE_AND || !node->child_count)
        return (struct search_nodes){node->children, node->child_count};
    struct search_nodes found = {node->group.scratch, 0};
    if (node->child_count > SCANNED_CHILDREN) {
        for (; found.count < node->group.listed_matches.count; found.count++)
            found.items[found.count] = node->group.listed_matches.items[found.count];
        collect_from_heap(node, 0, &found);
        if (found.count > 1) qsort(found.items, found.count, sizeof(struct search_node *), compare_nodes);
        return found;
    }
    for (uint32_t i = 0; i < node->child_count; i++)
        if (node->children[i]->state == node->state) found.items[found.count++] = node->children[i];
    return found;
}

struct search_node *search_matching_terms(struct search_node *node, struct search_node *rest) {
    if (node->kind == SEARCH_NODE_TERM) {
        node->term.next = rest;
        return node;
    }
    for (struct search_nodes children = search_matching_children(node); children.count;)
        rest = search_matching_terms(children.items[--children.count], rest);
    return rest;
}

/* --- positions of words --- */

/* NULL if the node has no positions. */
static struct search_node *open_operand(const struct search_query *query, struct search_node *node) {
    struct search_node *first = search_matching_terms(node, NULL);
    bool has_positions = false;
    for (struct search_node *word = first; word; word = word->term.next) {
        struct search_posting posting = {0};
        if (search_node_is_word(word)) search_reader_posting(&word->term.reader, &posting);
        word->term.positions = posting.positions;
        word->term.position = word->term.stored_position = word->term.span = 0;
        word->term.spans =
            posting.positions.len ? search_terms_spans(query->index, word->term.reader.document) : NULL;
        has_positions |= posting.positions.len != 0;
    }
    return has_positions ? first : NULL;
}

static void add_operands(const struct search_query *query, struct search_node *node,
                         struct search_nodes *operands) {
    struct search_nodes children = search_matching_children(node);
    for (size_t i = 0; i < children.count; i++) {
        struct search_node *child = children.items[i], *operand;
        if (child->kind == SEARCH_NODE_OPTIONAL && child->child_count > 1)
            add_operands(query, child, operands); /* see rewrite.c */
        else if ((operand = open_operand(query, child)))
            operands->items[operands->count++] = operand;
    }
}

static struct search_nodes open_operands(const struct search_query *query, struct search_node *node) {
    struct search_nodes operands = {node->group.scratch, 0};
    add_operands(query, node, &operands);
    return operands;
}

static uint32_t next_position(struct search_node *word) {
    if (!search_positions_next(&word->term.positions, &word->term.stored_position)) return NO_POSITION;
    if (word->term.spans == NULL) return word->term.stored_position;
    return search_spans_translate(word->term.spans, word->term.stored_position, &word->term.span);
}

/* Moves to the first position that is not below `from`, which is at least 1. */
static uint32_t seek(struct search_query *query, struct search_node *operand, uint32_t from) {
    uint32_t first = NO_POSITION;
    for (struct search_node *word = operand; word; word = word->term.next) {
        for (; word->term.position < from; query->work++)
            word->term.position = next_position(word);
        first = MIN(first, word->term.position);
        if (++query->work - query->work_before_document > DOCUMENT_WORK_MAX) {
            search_refuse(query->error,
                          "The query exceeds the limit of %d positions of words in one document",
                          DOCUMENT_WORK_MAX);
            return NO_POSITION;
        }
    }
    return first;
}

/* `span` is the greatest distance from the first word to the last. */
static bool are_near_in_order(struct search_query *query, struct search_nodes operands, uint32_t span) {
    for (uint32_t from = 1;;) {
        uint32_t first = seek(query, operands.items[0], from), last = first;
        for (size_t i = 1; i < operands.count && last != NO_POSITION; i++)
            last = seek(query, operands.items[i], last + 1);
        if (last == NO_POSITION) return false;
        if (last - first <= span) return true;
        from = last - span;
    }
}

static bool are_near_in_any_order(struct search_query *query, struct search_nodes operands, uint32_t span) {
    for (;;) {
        uint32_t first = NO_POSITION, last = 0;
        struct search_node *earliest = NULL;
        for (size_t i = 0; i < operands.count; i++) {
            uint32_t position = seek(query, operands.items[i], 1);
            if (position == NO_POSITION) return false;
            if (position < first) earliest = operands.items[i];
            first = MIN(first, position);
            last = MAX(last, position);
        }
        if (first != last && last - first <= span) return true;
        seek(query, earliest, first + 1);
    }
}

static bool are_near(struct search_query *query, const struct search_node *node,
                     struct search_nodes operands) {
    if (operands.count < 2) return true;
    uint32_t span = (uint32_t)node->slop + (uint32_t)operands.count - 1;
    return node->in_order ? are_near_in_order(query, operands, span)
                          : are_near_in_any_order(query, operands, span);
}

/* The phrase or other intersection by which a node matches, or NULL. */
static struct search_node *matching_group(struct search_node *node) {
    if (node->kind != SEARCH_NODE_OR) return node->kind == SEARCH_NODE_AND ? node : NULL;
    struct search_node *group = NULL;
    for (struct search_nodes children = search_matching_children(node); children.count && !group;)
        group = matching_group(children.items[--children.count]);
    return group;
}

static void add_single_words(const struct search_query *query, struct search_node *node,
                             struct buf *operands) {
    struct search_nodes children = search_matching_children(node);
    for (size_t i = 0; i < children.count; i++) {
        struct search_node *child = children.items[i], *operand;
        struct search_node *group = child->kind == SEARCH_NODE_OPTIONAL ? child : matching_group(child);
        if (group)
            add_single_words(query, group, operands);
        else if ((operand = open_operand(query, child)))
            buf_append(operands, &operand, sizeof(struct search_node *));
    }
}

/* As in RediSearch, any word of an inner group may stand for it. But then its other words use up slop, so the
 * second attempt makes an operand of each. */
bool search_words_are_near(struct search_query *query, struct search_node *node) {
    if (are_near(query, node, open_operands(query, node))) return true;
    bool has_group = false;
    for (uint32_t i = 0; i < node->child_count && !has_group; i++)
        has_group = matching_group(node->children[i]) != NULL;
    if (!has_group) return false;
    struct buf words = {0};
    add_single_words(query, node, &words);
    bool is_near = are_near(
        query, node, (struct search_nodes){(void *)words.ptr, words.len / sizeof(struct search_node *)});
    buf_deinit(&words);
    return is_near;
}

static uint32_t least_distance(struct search_query *query, struct search_node *a, struct search_node *b) {
    uint32_t least = NO_POSITION;
    for (uint32_t from = 1; least > 1;) {
        uint32_t x = seek(query, a, from), y = seek(query, b, from);
        if (MAX(x, y) == NO_POSITION) break;
        least = MIN(least, MAX(x, y) - MIN(x, y));
        from = MIN(x, y) + 1;
    }
    return least;
}

/* As in RediSearch, the operands count in disjoint pairs. */
uint32_t search_words_spread(struct search_query *query, struct search_node *node) {
    size_t count = search_matching_children(node).count;
    if (node->kind == SEARCH_NODE_AND) count += node->group.merged_count;
    if (count < 2 || node->kind == SEARCH_NODE_PATTERN) return 1;
    struct search_nodes operands = open_operands(query, node);
    double squares = 0;
    for (size_t i = 0; i + 1 < operands.count; i += 2)
        squares += pow(least_distance(query, operands.items[i], operands.items[i + 1]), 2);
    return squares > 0 ? (uint32_t)fmin(sqrt(squares), UINT32_MAX) : (uint32_t)count - 1;
}

/* See sphere.h. An arc is halved until it is close to its chord. The halves depend neither on the
 * direction of the edge nor on its turn, so polygons that share an edge share all its pieces. Meridians and
 * the equator stay exact. */
#include "server/search/shapes/sphere.h"
#include <math.h>

#define RADIANS      (M_PI / 180)
#define POLE         90
#define TOLERANCE    1e-5 /* as a share of the edge's length */
#define HALVINGS_MAX 20
#define GRID         0x1p40 /* steps per degree */

static double snap(double degrees) {
    return rint(degrees * GRID) / GRID;
}

bool search_sphere_admit(struct search_point *point) {
    point->x = snap(point->x);
    return fabs(point->x) <= SEARCH_TURN && fabs(point->y) <= POLE;
}

static bool is_pole(struct search_point point) {
    return fabs(point.y) == POLE;
}

static void put(struct buf *out, double x, double y) {
    buf_append(out, &(struct search_point){x, y}, sizeof(struct search_point));
}

/* The sum of both unit vectors, in a frame whose prime meridian passes through `west`. */
static struct search_point middle_of(struct search_point west, struct search_point east) {
    double span = (east.x - west.x) * RADIANS, radius = cos(east.y * RADIANS);
    double x = cos(west.y * RADIANS) + radius * cos(span), y = radius * sin(span);
    double z = sin(west.y * RADIANS) + sin(east.y * RADIANS);
    return (struct search_point){west.x + snap(atan2(y, x) / RADIANS), atan2(z, hypotf64(x, y)) / RADIANS};
}

/* Appends the points between the ends. An arc across the equator bends both ways, so its middle says nothing;
 * the deviation is estimated from the span and the greater latitude instead. */
static void put_arc(struct buf *out, struct search_point a, struct search_point b, double tolerance,
                    int halvings) {
    double span = fabs(b.x - a.x), highest = fmax(fabs(a.y), fabs(b.y)), lowest = fmin(fabs(a.y), fabs(b.y));
    double length = hypotf64(span * cos(lowest * RADIANS), b.y - a.y);
    if (halvings == 0) tolerance = fmax(length * TOLERANCE, 1024 / GRID);
    double deviation = length * tan(span * RADIANS / 2) * sin(highest * RADIANS) / 2;
    if (deviation <= tolerance || halvings == HALVINGS_MAX || out->len > SEARCH_SHAPE_POINTS_MAX * sizeof(a))
        return;
    struct search_point middle = a.x < b.x ? middle_of(a, b) : middle_of(b, a);
    put_arc(out, a, middle, tolerance, halvings + 1);
    put(out, middle.x, middle.y);
    put_arc(out, middle, b, tolerance, halvings + 1);
}

/* The latitude of the pole on the smaller side of a ring that separates the poles, or else 0. It follows from
 * the signed area between the ring and the equator. */
static double enclosed_pole(const struct search_point *ring, size_t count) {
    double winding = 0, area = 0;
    for (size_t i = 0; i < count; i++) {
        if (is_pole(ring[i])) return 0;
        winding += remainder(ring[(i + 1) % count].x - ring[i].x, SEARCH_TURN);
    }
    for (size_t i = 0; winding != 0 && i < count; i++) {
        struct search_point from = ring[i], to = ring[(i + 1) % count];
        double a = tan(from.y * RADIANS / 2), b = tan(to.y * RADIANS / 2);
        area += atan2(tan((to.x - from.x) * RADIANS / 2) * (a + b), 1 + a * b);
    }
    return fabs(area) < 1 / GRID ? 0 : copysign(POLE, area * winding);
}

const char *search_sphere_unroll(const struct search_point *ring, size_t count, struct buf *out) {
    double pole = enclosed_pole(ring, count);
    size_t first = 0; /* the nearest to a pole, from which the way there is free */
    for (size_t i = 1; i < count; i++)
        if (pole != 0 ? ring[i].y * pole > ring[first].y * pole : fabs(ring[i].y) > fabs(ring[first].y))
            first = i;
    if (pole == 0) pole = copysign(POLE, ring[first].y);
    struct search_point from = ring[first];
    for (size_t i = first; i < first + count; i++) {
        struct search_point to = ring[(i + 1) % count];
        double span = to.x - ring[i % count].x;
        bool stays_at_pole = is_pole(from) && from.y == to.y;
        to.x = from.x + (stays_at_pole ? span : remainder(span, SEARCH_TURN));
        if (!is_pole(from) && !is_pole(to)) {
            if (fabs(to.x - from.x) == SEARCH_TURN / 2)
                return "invalid geometry: An edge spans 180 degrees of longitude. Add a point on it";
            put(out, from.x, from.y);
            put_arc(out, from, to, 0, 0);
        } else if (!stays_at_pole) { /* it follows the meridian of its other end */
            put(out, is_pole(from) ? to.x : from.x, from.y);
            put(out, is_pole(from) ? to.x : from.x, to.y);
        }
        from = to;
    }
    if (from.x != ring[first].x && !is_pole(from)) {
        put(out, from.x, from.y);
        put(out, from.x, pole);
        put(out, ring[first].x, pole);
    }
    return NULL;
}

/* Moves points so that the westernmost lies within one turn east of `limit`, and returns its x. */
static double move_behind(struct search_point *points, size_t count, double limit) {
    double west = INFINITY;
    for (size_t i = 0; i < count; i++)
        west = fmin(west, points[i].x);
    double shift = floor((west - limit) / SEARCH_TURN) * SEARCH_TURN;
    for (size_t i = 0; i < count; i++)
        points[i].x -= shift;
    return west - shift;
}

void search_sphere_align(struct search_shape *shape) {
    const uint32_t *ends = search_shape_ring_ends(shape);
    double west = move_behind(shape->points, shape->ring_count ? ends[0] : 1, -SEARCH_TURN / 2);
    for (uint32_t i = 1; i < shape->ring_count; i++)
        move_behind(shape->points + ends[i - 1], ends[i] - ends[i - 1], west);
}

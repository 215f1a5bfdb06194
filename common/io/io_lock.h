/* A mutex for short critical sections that several loops share. Nothing may block while it is held. */
#ifndef TORC_IO_LOCK_H
#define TORC_IO_LOCK_H

#include <pthread.h>

struct io_lock {
    pthread_mutex_t mutex;
};

static inline void io_lock_init(struct io_lock *l) {
    pthread_mutex_init(&l->mutex, NULL);
}
static inline void io_lock_deinit(struct io_lock *l) {
    pthread_mutex_destroy(&l->mutex);
}
static inline void io_lock_acquire(struct io_lock *l) {
    pthread_mutex_lock(&l->mutex);
}
static inline void io_lock_release(struct io_lock *l) {
    pthread_mutex_unlock(&l->mutex);
}

#endif

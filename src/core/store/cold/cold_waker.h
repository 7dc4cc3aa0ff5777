/* Cold waker: how stepwise work learns that the cold values for its next step have been read. */
#ifndef TARN_STORE_COLD_WAKER_H
#define TARN_STORE_COLD_WAKER_H

struct cold_waker {
    /* Called on any thread, with the mutex of the space. NULL: the steps wait for the disk. */
    void (*wake)(void *context);
    void *context;
};

#endif

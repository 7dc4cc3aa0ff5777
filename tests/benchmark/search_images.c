/* Turns Fashion-MNIST images into unit vectors that are dense and signed, like embeddings.
 *
 *     search_images <PIXELS >FLOATS
 *
 * Every image gets the same random rotation, which keeps all angles. The rotation is a product of
 * rounds, each of which turns random pairs of components by random angles.
 */

#include "program.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define DIMENSIONS 784
#define ROUNDS 40
#define TURNS (ROUNDS * DIMENSIONS / 2)

struct turn {
    int first;
    int second;
    float cosine;
    float sine;
};

static void draw_turns(struct turn *turns) {
    unsigned short state[3] = {1, 2, 3};
    int order[DIMENSIONS];
    for (int i = 0; i < DIMENSIONS; i++) {
        order[i] = i;
    }
    for (int round = 0; round < ROUNDS; round++) {
        for (int i = DIMENSIONS - 1; i > 0; i--) {
            const int other = (int)(nrand48(state) % (i + 1));
            const int moved = order[i];
            order[i] = order[other];
            order[other] = moved;
        }
        for (int i = 0; i < DIMENSIONS; i += 2) {
            const float angle = (float)(2 * M_PI * erand48(state));
            *turns++ = (struct turn){order[i], order[i + 1], cosf(angle), sinf(angle)};
        }
    }
}

int main(void) {
    struct turn *turns = program_allocate(TURNS * sizeof(*turns));
    draw_turns(turns);
    unsigned char pixels[DIMENSIONS];
    while (fread(pixels, sizeof(pixels), 1, stdin) == 1) {
        float vector[DIMENSIONS];
        double squares = 0;
        for (int i = 0; i < DIMENSIONS; i++) {
            squares += pixels[i] * pixels[i];
        }
        for (int i = 0; i < DIMENSIONS; i++) {
            vector[i] = (float)(pixels[i] / sqrt(squares));
        }
        for (const struct turn *turn = turns; turn < turns + TURNS; turn++) {
            const float first = vector[turn->first];
            vector[turn->first] = turn->cosine * first - turn->sine * vector[turn->second];
            vector[turn->second] = turn->sine * first + turn->cosine * vector[turn->second];
        }
        if (fwrite(vector, sizeof(vector), 1, stdout) != 1) {
            program_fail("cannot write the vectors");
        }
    }
    free(turns);
    return 0;
}

/* A node's files on a simulated disk, written by commands: its log, its last snapshot, and the
 * earlier ones. The test sets the time, and says where groups and frames end.
 */
#ifndef TARN_TESTS_UNIT_PAST_WRITTEN_NODE_H
#define TARN_TESTS_UNIT_PAST_WRITTEN_NODE_H

#include "core/snapshot/snapshot_writer.h"
#include "core/store/image/cut.h"
#include "core/undo/moment.h"
#include "tests/simulation/dataset.h"
#include "tests/simulation/disk.h"

#define WRITTEN_WORKERS 3
#define WRITTEN_DATABASES 4
#define WRITTEN_BEGIN_MS INT64_C(1700000000000)
#define WRITTEN_SNAPSHOT "dump.snapshot"

struct written_node {
    struct dataset *dataset;
    struct simulated_disk *simulated;
    struct disk home;
    struct disk log;
    struct oplog *oplog;
    struct oplog_batch batch; /* the next frame */
    bool is_in_group;
    int64_t now_ms;
    struct buffer report;
    /* Of the snapshot that is being taken. */
    struct snapshot_writer *writer;
    struct cut *cuts[WRITTEN_WORKERS];
    uint64_t snapshot_begin;
};

struct written_node *written_node_new(uint64_t seed, uint64_t segment_bytes);
void written_node_free(struct written_node *node);

void written_node_set_time(struct written_node *node, int64_t now_ms);
/* Each of these adds a group to the next frame. words: separated by blanks. */
void written_node_run(struct written_node *node, const struct dataset_command *command);
void written_node_say(struct written_node *node, const char *words);
void written_node_add(struct written_node *node, const struct effect *of_node_scope);
/* Where the next group begins. */
uint64_t written_node_group_position(const struct written_node *node);
/* Writes the frame, if it has content. Answers the end of the log. */
uint64_t written_node_end_frame(struct written_node *node);

void written_node_begin_snapshot(struct written_node *node);
/* Ends the frame, and lets one worker cut a piece. */
void written_node_step_snapshot(struct written_node *node, uint32_t worker);
/* Cuts the rest. The snapshot before this one is kept in BASES_FOLDER. */
void written_node_end_snapshot(struct written_node *node);

/* Ends the frame. */
struct past_files written_node_files(struct written_node *node);
/* What has been reported, as a string. */
const char *written_node_report(struct written_node *node);

#endif

#include "tests/integration/small_disk.h"

void place_size(const struct disk_place *place, unsigned long flags, size_t bytes) {
    char options[32];
    snprintf(options, sizeof(options), "size=%zu", bytes);
    ck_assert_int_eq(mount("tarn-test", place->path, "tmpfs", flags, options), 0);
}

/* Mounts a new ext4 file system at the place. False: this machine has no loop device, or lacks the
 * programs. */
static bool place_mount_ext4(const struct disk_place *place) {
    static const char script[] =
        "exec >/dev/null 2>&1; PATH=$PATH:/usr/sbin:/sbin; trap 'rm -f \"$0.image\"' EXIT; "
        "mkfs.ext4 -q -b 4096 -m 0 -N 1024 \"$0.image\" 64M && mount -o loop \"$0.image\" \"$0\"";
    pid_t pid = fork();
    if (pid == 0) {
        execl("/bin/sh", "sh", "-c", script, place->path, (char *)NULL);
        _exit(EXIT_FAILURE);
    }
    int status = 0;
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

bool place_make(struct disk_place *place, const struct server *server, bool wants_ext4) {
    if (unshare(CLONE_NEWNS) != 0) {
        unit_skip("no disk of its own is allowed here");
        return false;
    }
    ck_assert_int_eq(mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
    snprintf(place->path, sizeof(place->path), "%s/data", server->folder);
    snprintf(place->option, sizeof(place->option), "--dir %s", place->path);
    ck_assert_int_eq(mkdir(place->path, 0700), 0);
    if (!wants_ext4 || !place_mount_ext4(place)) {
        place_size(place, 0, DISK_BYTES);
    }
    return true;
}

void place_remove(const struct disk_place *place, struct server *server) {
    server_kill(server);
    ck_assert_int_eq(umount(place->path), 0);
    ck_assert_int_eq(rmdir(place->path), 0);
    server_remove_folder(server->folder);
}

void fill_disk(const struct disk_place *place, const char *name) {
    static const char block[BLOCK_BYTES];
    char path[sizeof(place->path) + 16];
    snprintf(path, sizeof(path), "%s/%s", place->path, name);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    while (write(fd, block, sizeof(block)) > 0) {
    }
    ck_assert_int_eq(errno, ENOSPC);
    ck_assert_int_eq(close(fd), 0);
}

bool server_start_on(struct server *server, struct disk_place *place, const char *options) {
    *server = (struct server){.port = server_free_port()};
    unit_folder_make(server->folder);
    if (!place_make(place, server, strstr(options, DISK_DIRECT) != NULL)) {
        ck_assert_int_eq(rmdir(server->folder), 0);
        return false;
    }
    server_restart(server, options, place->option, NULL);
    return true;
}

void write_until_refused(redisContext *client) {
    struct reply_text text;
    int i = 0;
    do {
        char command[32];
        snprintf(command, sizeof(command), "SET key:%d", i++);
        text = client_ask_with(client, command, 10000);
    } while (strcmp(text.bytes, "+OK") == 0);
    ck_assert_msg(strncmp(text.bytes, "-MISCONF ", 9) == 0, "%s", text.bytes);
}

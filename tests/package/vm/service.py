"""Runs the Debian packages in a virtual machine, with Debian's kernel, systemd and enforced cgroup limits.

    service.py WORK      WORK: the directory of utils/package-test
"""

import socket
import subprocess
import sys
from pathlib import Path

from machine import GUEST_ADDRESS, PASSWORD, Machine, Writer, connect, step, wait

POWER_CUTS = 3
MEMORY_MAX_MIB, MAXMEMORY_PERCENT, CPU_QUOTA_PERCENT = 256, 60, 40
TURN_SLICES = 32    # as in aging_load.c
# The load's cycle has ten turns, but the small values of the last two take too long under emulation.
TURNS, FULL_SYNC_TURN = 8, 4
TURN_BYTES = 50 << 20   # a third of maxmemory
REPLICA_PORT = 7000
UNITS = ("tarn-server", "tarn-server@replica")


def upgrade(machine: Machine, writer: Writer) -> None:
    step("the released packages are installed, and upgraded under writes")
    machine.run(f"""apt-get install -y /srv/released/*.deb
        printf 'bind *\\nrequirepass {PASSWORD}\\nmasterauth {PASSWORD}\\n' >>/etc/tarn/tarn.conf
        systemctl restart tarn-server""")
    released = connect().info("server")["redis_git_sha1"]
    with writer.writing():
        connect().save()
        machine.run("apt-get install -y /srv/current/*.deb")
        writer.wait_for_writes(20)
    assert connect().info("server")["redis_git_sha1"] != released
    writer.verify()


def reboot_and_back_up(machine: Machine, writer: Writer) -> None:
    step("after a reboot under writes, the server starts, and the timer takes the backup that it has missed")
    machine.run(f"""install -d -o tarn /var/backups/tarn
        printf 'TARN_BACKUP_URL=/var/backups/tarn/local\\nTARN_PASSWORD={PASSWORD}\\n' |
            install -m 600 /dev/stdin /etc/default/tarn-backup
        mkdir /etc/systemd/system/tarn-backup.timer.d
        printf '[Timer]\\nRandomizedDelaySec=0\\n' >/etc/systemd/system/tarn-backup.timer.d/test.conf
        systemctl enable --now tarn-backup.timer
        touch -d '2 days ago' /var/lib/systemd/timers/stamp-tarn-backup.timer""")
    with writer.writing():
        machine.reboot()
    writer.verify()
    machine.run("ls /var/backups/tarn/local/*/cluster.json")

    step("the backup service can run rclone, and its backup restores all keys")
    machine.run("""printf '[vault]\\ntype = alias\\nremote = /var/backups/tarn\\n' >/etc/tarn/rclone.conf
        echo TARN_BACKUP_URL=vault://remote >>/etc/default/tarn-backup
        systemctl start tarn-backup""")
    connect().flushall()
    machine.run(f"TARN_PASSWORD={PASSWORD} tarn-cluster restore --yes /var/backups/tarn/remote/*/")
    writer.verify()


def cut_power(machine: Machine, writer: Writer) -> None:
    step("with appendfsync always, power cuts lose no acknowledged write")
    connect().config_set("appendfsync", "always")
    connect().config_rewrite()
    writer.pause_seconds = 0
    for cut in range(POWER_CUTS):
        with writer.writing(connections=4):
            writer.wait_for_writes(2000)
            machine.run("echo kept >/root/unsynced")
            if cut % 2:
                connect().bgsave()
            machine.cut_power()
        machine.boot()
        # A file that was not synced must be lost, or the cut proves nothing.
        machine.expect("", "cat /root/unsynced 2>/dev/null || true; rm -f /root/unsynced")
        writer.verify()


def age_under_limits(machine: Machine, load: Path) -> None:
    step("under MemoryMax and CPUQuota, the aging load with saves and a full sync gets no server killed")
    machine.run(f"""cd /etc/tarn
        printf 'appendfsync everysec\\nmaxmemory {MAXMEMORY_PERCENT}%%\\nmaxmemory-policy allkeys-lfu\\n' >>tarn.conf
        sed 's/^port .*/port {REPLICA_PORT}/; s/tarn-server.log/tarn-replica.log/' tarn.conf >tarn-replica.conf
        for unit in {" ".join(UNITS)}; do
            systemctl set-property $unit MemoryMax={MEMORY_MAX_MIB}M CPUQuota={CPU_QUOTA_PERCENT}%
            systemctl restart $unit
        done""")
    primary, replica = connect(), connect(port=REPLICA_PORT)
    maxmemory = primary.info("memory")["maxmemory"]
    assert maxmemory >> 20 == MEMORY_MAX_MIB * MAXMEMORY_PERCENT // 100, maxmemory

    with socket.create_connection((GUEST_ADDRESS, 6379)) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(f"AUTH {PASSWORD}\r\n".encode())
        assert connection.recv(5) == b"+OK\r\n"
        with subprocess.Popen(["timeout", "2h", load, str(connection.fileno()), "self", str(TURN_BYTES), "drifting"], text=True,
                              pass_fds=[connection.fileno()], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
            for turn in range(TURNS):
                if not primary.info("persistence")["rdb_bgsave_in_progress"]:
                    primary.bgsave()
                if turn == FULL_SYNC_TURN:
                    replica.slaveof("127.0.0.1", 6379)
                used = 0
                for _ in range(TURN_SLICES):
                    print(file=client.stdin, flush=True)
                    requests, refused, _ = client.stdout.readline().split()
                    used = max(used, *(server.info("memory")["used_memory_rss"] for server in (primary, replica)))
                step(f"  turn {turn + 1} of {TURNS}: {requests} requests, {refused} OOM errors, up to {used >> 20} MiB resident")

    primary.set("last", "write")
    wait("the replica has caught up", lambda: replica.get("last"))
    info = primary.info()
    assert info["sync_full"] and info["evicted_keys"] and info["rdb_last_bgsave_status"] == "ok", info
    step(f"  {info['sync_full']} full syncs, {info['rdb_saves']} saves")
    machine.expect_no_oom_kill()
    for unit in UNITS:
        machine.expect("0", f"systemctl show --value -p NRestarts {unit}")
        # Both limits must have been reached. The page cache fills whatever memory the server leaves.
        machine.run(f"""cd /sys/fs/cgroup$(systemctl show --value -p ControlGroup {unit})
            grep '^max [1-9]' memory.events; grep '^nr_throttled [1-9]' cpu.stat""")


def main() -> None:
    work = Path(sys.argv[1])
    machine, writer = Machine(work / "guest", memory_gib=2), Writer(GUEST_ADDRESS, pause_seconds=0.1)
    with machine.collecting("journalctl -n 500; tail -n 200 /var/log/tarn/*"):
        upgrade(machine, writer)
        reboot_and_back_up(machine, writer)
        cut_power(machine, writer)
        age_under_limits(machine, work / "aging_load")


if __name__ == "__main__":
    main()

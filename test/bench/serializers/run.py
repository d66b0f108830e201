#!/usr/bin/env python3
"""Measures what string-compression saves on the values that frameworks cache.

Usage: run.py SKEIN

Needs Django, and java, php and ruby with Active Support on PATH. Each serializer reads one value per line, as rows
separated by "|" with fields separated by ",". It prints each value in hexadecimal.
"""
import os
import random
import subprocess
import sys
import tempfile
import time

SKEIN, HERE = os.path.abspath(sys.argv[1]), os.path.dirname(os.path.abspath(__file__))
SERIALIZERS = {"Java": ["java", "Rows.java"], "Django": [sys.executable, "rows.py"], "PHP": ["php", "rows.php"], "Rails": ["ruby", "rows.rb"]}
rand = random.Random(1)
WORDS = ["".join(rand.choices("etaoinshrdlucmfw", k=rand.randint(3, 9))) for _ in range(3000)]


def row():
    """Returns an ID, a name, a mail address, a token, a time, a status and a text."""
    first, last, *text = rand.choices(WORDS, k=8)
    return ",".join([str(rand.randrange(10**7)), f"{first} {last}", f"{first}.{last}@example.com", rand.randbytes(16).hex(),
                     str(1_700_000_000 + rand.randrange(10**8)), rand.choice(["active", "invited", "closed"]), " ".join(text)])


def memory(values, setting):
    """Returns by how much the values raise used_memory of a new server."""
    with tempfile.TemporaryDirectory() as folder:
        def cli(*args, stdin=b""):
            return subprocess.run([SKEIN, "cli", "-s", folder + "/socket", *args], input=stdin, capture_output=True, check=True).stdout.decode()

        def info(field):
            return int(cli("INFO", "memory").split(f"\n{field}:")[1].split()[0])

        server = subprocess.Popen([SKEIN, "server", "--port", "0", "--unixsocket", folder + "/socket", "--dir", folder, "--save", "",
                                   "--string-compression", setting], stdout=subprocess.DEVNULL)
        try:
            while server.poll() is None and not os.path.exists(folder + "/socket"):
                time.sleep(0.1)
            before = info("used_memory")
            cli("--pipe", stdin=b"".join(b"*3\r\n$3\r\nSET\r\n$20\r\ncache:item:%09d\r\n$%d\r\n%s\r\n" % (i, len(v), v) for i, v in enumerate(values)))
            while info("string_compression_converting"):
                time.sleep(0.1)
            return info("used_memory") - before
        finally:
            server.kill()
            server.wait()


for rows, count in (1, 60_000), (10, 10_000):
    lines = "".join("|".join(row() for _ in range(rows)) + "\n" for _ in range(count))
    for name, command in SERIALIZERS.items():
        output = subprocess.run(command, cwd=HERE, input=lines, stdout=subprocess.PIPE, text=True, check=True).stdout
        values = [bytes.fromhex(line) for line in output.split()]
        share = memory(values, "yes") / memory(values, "no")
        print(f"{name}, {rows} rows: {sum(map(len, values)) // count} bytes, {share:.2f} of the memory", flush=True)

"""The work of bench/python.ts. It is the same for both systems."""

import asyncio
import json
import statistics
import sys
from time import perf_counter

JOB = json.loads(sys.argv[1])
CONCURRENCY = 64
STEPS = 200
WARM_UP_TASKS = 500

handled = {}


def handle(n):
    handled.setdefault(n, perf_counter())


async def measure(run, add, work, count_done):
    """Print the figures. Steps come first, so that no polling of a queue slows them."""
    times = []
    for _ in range(8):
        began = perf_counter()
        assert await run(STEPS) == STEPS
        times.append(perf_counter() - began)

    total = WARM_UP_TASKS + JOB["tasks"]
    await add(range(total))
    await work()
    while len(handled) < total or await count_done() < total:
        await asyncio.sleep(0.005)
    seconds = perf_counter() - sorted(handled.values())[WARM_UP_TASKS]
    print(json.dumps({"stepMs": statistics.median(times[3:]) * 1000 / STEPS, "tasksPerSec64": JOB["tasks"] / seconds}))

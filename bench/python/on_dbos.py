"""DBOS for Python. A task is a queued workflow without steps."""

import asyncio

from dbos import DBOS, DBOSClient
from sqlalchemy import create_engine, text
from work import CONCURRENCY, JOB, handle, measure

DBOS(config={"name": "bench", "system_database_url": JOB["url"], "sys_db_pool_size": 20, "log_level": "ERROR"})
engine = create_engine(JOB["url"].replace("postgresql:", "postgresql+psycopg:"))


@DBOS.workflow()
def task(n):
    handle(n)


@DBOS.step()
def one():
    return 1


@DBOS.workflow()
def steps(count):
    return sum(one() for _ in range(count))


def add(numbers):
    client = DBOSClient(system_database_url=JOB["url"])
    with engine.begin() as sql:
        for n in numbers:
            client.enqueue_in_transaction(sql, {"workflow_name": "task", "queue_name": "work"}, n)
        sql.execute(text("analyze"))  # As autovacuum would, in a database that has run a while.
    client.destroy()


def work():
    # By default it polls once a second, which allows 64 tasks a second.
    DBOS.register_queue("work", worker_concurrency=CONCURRENCY, polling_interval_sec=JOB["pollMs"] / 1000)


def count_done():
    with engine.connect() as sql:
        return sql.scalar(text("select count(*) from dbos.workflow_status where name = 'task' and status = 'SUCCESS'"))


def in_thread(function):
    return lambda *args: asyncio.to_thread(function, *args)


DBOS.launch()
try:
    asyncio.run(measure(*map(in_thread, (steps, add, work, count_done))))
finally:
    DBOS.destroy()

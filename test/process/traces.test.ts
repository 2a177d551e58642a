/** Three processes, each with the SDK of OpenTelemetry as applications have it. */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { afterEveryTest } from '../after-every-test.ts';
import { pollUntil } from '../mesh/poll.ts';
import { execArgv } from '../programs.ts';
import type { SpanSaid } from './traced-worker.ts';

const children: ChildProcess[] = [];
afterEveryTest(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

it('a call, a decision, a task and a workflow are one tree', async () => {
  const spans: SpanSaid[] = [];
  const start = (name: string, ...bootstrap: string[]) => {
    const { promise, resolve } = Promise.withResolvers<readonly string[]>();
    const outcome = Promise.withResolvers<void>();
    const child = fork(join(import.meta.dirname, 'traced-worker.ts'), [name, `traces-${process.pid}`, ...bootstrap], {
      execArgv,
    });
    children.push(child);
    child.once('exit', (code) => outcome.reject(new Error(`${name} has ended with ${code}.`)));
    child.on('message', (said: SpanSaid | readonly string[] | 'done') => {
      if (said === 'done') outcome.resolve();
      else if (Array.isArray(said)) resolve(said);
      else spans.push(said as SpanSaid);
    });
    outcome.promise.catch(() => undefined); // Only that of `a` counts.
    return { child, addresses: promise, outcome: outcome.promise };
  };
  const a = start('a');
  const addresses = await a.addresses;
  const others = [start('b', ...addresses), start('c', ...addresses)];
  await Promise.all(others.map((other) => other.addresses));
  a.child.send('go');
  await a.outcome;

  const inTree = () => {
    const root = spans.find(({ name }) => name === 'all');
    return spans.filter(({ trace }) => trace === root?.trace);
  };
  const lineOf = (span: SpanSaid): string => {
    const parent = inTree().find(({ id }) => id === span.parent);
    const own = `${span.process}:${span.name}${span.error === undefined ? '' : `!${span.error}`}`;
    return parent === undefined ? own : `${lineOf(parent)} > ${own}`;
  };
  const lines = [
    'a:all',
    'a:all > a:last/fail!HANDLER_FAILED',
    'a:all > a:last/fail!HANDLER_FAILED > c:last/fail!HANDLER_FAILED',
    'a:all > a:middle/do',
    'a:all > a:middle/do > b:middle/do',
    'a:all > a:middle/do > b:middle/do > b:last/do',
    'a:all > a:middle/do > b:middle/do > b:last/do > c:last/do',
    'a:all > a:propose',
    'a:all > a:propose > b:vote',
    'a:all > a:propose > b:vote > b:last/do',
    'a:all > a:propose > b:vote > b:last/do > c:last/do',
    'a:all > a:propose > c:vote',
    'a:all > a:send jobs',
    'a:all > a:send jobs > c:process jobs',
    'a:all > a:send jobs > c:process jobs > c:last/do',
    'a:all > a:send jobs > c:process jobs > c:last/do > c:last/do',
    'a:all > a:start release',
    'a:all > a:start release > b:release build',
    'a:all > a:start release > b:release build > b:last/do',
    'a:all > a:start release > b:release build > b:last/do > c:last/do',
  ];
  await pollUntil(() => inTree().length >= lines.length);
  expect(inTree().map(lineOf).sort()).toEqual(lines);
  // What was done outside of it is a trace of its own.
  expect(new Set(spans.map(({ trace }) => trace)).size).toBe(2);
});

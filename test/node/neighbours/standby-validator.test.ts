import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import {
  type SecondNode,
  type StandbyParts,
  StandbyValidator,
} from '../../../src/node/neighbours/standby-validator.ts';
import { lockDataDir } from '../../../src/storage/data-dir.ts';
import { ManualClock } from '../../manual-clock.ts';

let validatorDir: string;
beforeEach(async () => {
  validatorDir = await mkdtemp(join(tmpdir(), 'quorate-validatorDir-'));
});
afterEach(() => rm(validatorDir, { recursive: true, force: true }));

function standby(
  parts: Pick<StandbyParts, 'start'> & Partial<Pick<StandbyParts, 'check'>> & { seat?: Partial<StandbyParts['seat']> },
) {
  const clock = new ManualClock();
  const errors: string[] = [];
  const seat = {
    isLast: async () => false,
    isWanted: async () => false,
    keep: async () => ({ release: async () => undefined }),
    ...parts.seat,
  };
  const membership = { on: () => () => undefined };
  const onError = (error: unknown): void => void errors.push(String(error));
  const { start, check = async () => undefined } = parts;
  return {
    clock,
    errors,
    made: new StandbyValidator({ validatorDir, clock, membership, onError, check, start, seat }),
  };
}

const until = async (condition: () => boolean): Promise<void> => {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
};

it('starts a failing node again only after a rest', async () => {
  let starts = 0;
  const start = async (): Promise<SecondNode> => {
    starts += 1;
    throw new QuorateError('VALIDATOR_FAILED', 'the disk is full');
  };
  const { clock, made } = standby({ start });
  await until(() => starts === 1 && clock.pending > 0);
  expect(made.failure).toBe('the disk is full');
  clock.turn(30_000);
  await until(() => clock.pending > 0);
  expect(starts).toBe(1);
  clock.turn(30_000);
  await until(() => starts === 2);
  await made.stop();
  expect(clock.pending).toBe(0);
});

it('starts nothing while this process cannot run the validator, and reports it once', async () => {
  let [checks, isWanted] = [0, false];
  const check = async (): Promise<void> => {
    checks += 1;
    throw new QuorateError('STATE_MACHINE_MISSING', "it needs 'sum'");
  };
  const start = async (): Promise<SecondNode> => expect.unreachable();
  const { clock, errors, made } = standby({ start, check, seat: { isWanted: async () => isWanted } });
  for (let round = 1; round <= 3; round++) {
    await until(() => checks === round && clock.pending > 0);
    clock.turn(5_000);
  }
  expect(errors).toEqual([expect.stringContaining("it needs 'sum'")]);
  expect(made.failure).toBe("it needs 'sum'");
  // A program that can has come.
  isWanted = true;
  await until(() => clock.pending > 0);
  clock.turn(5_000);
  await until(() => made.failure === undefined);
  await made.stop();
});

it('keeps its failure while another process only tests the directory, and drops it when the directory stays taken', async () => {
  const check = async (): Promise<void> => {
    throw new QuorateError('STATE_MACHINE_MISSING', "it needs 'sum'");
  };
  const { clock, errors, made } = standby({ start: async () => expect.unreachable(), check });
  const look = async (): Promise<void> => {
    clock.turn(5_000);
    await until(() => clock.pending > 0);
  };
  await until(() => clock.pending > 0);
  const brief = await lockDataDir(validatorDir);
  await look();
  expect(made.failure).toBe("it needs 'sum'");
  await brief.release();
  await look();
  expect(errors).toHaveLength(1);
  const lasting = await lockDataDir(validatorDir);
  while (made.failure !== undefined) await look();
  await made.stop();
  await lasting.release();
});

it('stops its node also when it cannot find out whether others are there', async () => {
  const calls: string[] = [];
  const node: SecondNode = {
    ended: new Promise(() => undefined),
    stuckWork: () => [],
    stepDown: async () => void calls.push('gives up'),
    stop: async () => void calls.push('stops'),
  };
  const isLast = async (): Promise<boolean> => {
    throw new Error('too many open files');
  };
  let isRunning = false;
  const start = async (): Promise<SecondNode> => {
    isRunning = true;
    return node;
  };
  const { made } = standby({ start, seat: { isLast } });
  await until(() => isRunning);
  await made.stop();
  expect(calls).toEqual(['stops']);
});

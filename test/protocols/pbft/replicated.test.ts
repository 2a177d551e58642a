import { describe, expect, it } from 'vitest';
import {
  type Application,
  type CommandContext,
  FatalApplicationError,
} from '../../../src/protocols/pbft/application.ts';
import { type CommandResult, decodeOutcome, type Outcome } from '../../../src/protocols/pbft/encoding.ts';
import { defaultParameters, foundingGroup } from '../../../src/protocols/pbft/group.ts';
import type { Batch, Operation, Request } from '../../../src/protocols/pbft/messages.ts';
import { createReplicated, executeBatch, type Replicated } from '../../../src/protocols/pbft/replicated.ts';
import { nodeNumber } from '../../simulation/pbft/keys.ts';

const none = new Uint8Array();
const validators = [1, 2, 3, 4].map(nodeNumber);
const client = nodeNumber(9);

function replicated(apply: (context: CommandContext) => Uint8Array, work?: () => number): Replicated {
  const application: Application = {
    get work() {
      return work?.() ?? 0;
    },
    apply: (_, context) => apply(context),
    query: () => none,
    snapshot: () => none,
    restore: () => undefined,
  };
  return createReplicated(application, foundingGroup(validators, 1));
}

function requestOf(session: number, number: number, operation: Operation, from = client): Request {
  const asked = { client: from, session, number, acknowledged: 0, operation };
  return { type: 'request', ...asked, signature: none, bytes: none };
}

function runAll(state: Replicated, requests: readonly Request[]): (Outcome | undefined)[] {
  const batch: Batch = { time: 5, dateOffset: 0, requests, digest: '00', bytes: none };
  return executeBatch(state, batch, defaultParameters).map(({ result }) => decodeOutcome(result));
}

function run(state: Replicated, session: number, number: number, operation: Operation): Outcome | undefined {
  return runAll(state, [requestOf(session, number, operation)])[0];
}

function open(state: Replicated, from = client): number {
  const [outcome] = runAll(state, [requestOf(0, 1, { kind: 'open' }, from)]);
  return outcome?.kind === 'opened' ? outcome.session : 0;
}

const command: Operation = { kind: 'commands', commands: [none] };

describe('a batch', () => {
  it.each([
    { of: 'results', bytes: 10_000, work: 0 },
    { of: 'work', bytes: 0, work: 10_000 },
  ])('runs no more for one client than it may have of $of; the rest is postponed, in order', ({ bytes, work }) => {
    const ran = new Map<string, number>();
    let last = client;
    const state = replicated(
      (context) => {
        last = context.client;
        ran.set(last, (ran.get(last) ?? 0) + 1);
        return new Uint8Array(last === client ? bytes : 10);
      },
      () => (last === client ? work : 0),
    );
    const other = nodeNumber(8);
    const sessions = [open(state), open(state, other)] as const;
    const many: Operation = { kind: 'commands', commands: Array.from({ length: 100 }, () => none) };
    const outcomes = runAll(state, [
      requestOf(sessions[0], 1, many),
      requestOf(sessions[0], 2, many),
      requestOf(sessions[1], 1, many, other),
    ]);
    const resultsOf = (at: number): readonly CommandResult[] => {
      const outcome = outcomes[at];
      return outcome?.kind === 'done' ? outcome.results : [];
    };
    const most = Math.ceil(defaultParameters.maxResultBytes / 2 / 10_008);
    expect([ran.get(client), ran.get(other)]).toEqual([most, 100]);
    expect(resultsOf(0).map(({ ok }) => ok)).toEqual(Array.from({ length: 100 }, (_, at) => at < most));
    expect(resultsOf(1)).toEqual(Array.from({ length: 100 }, () => ({ ok: false, reason: 'postponed' })));
    expect(resultsOf(2).every(({ ok }) => ok)).toBe(true);
    // The next batch begins anew.
    expect(run(state, sessions[0], 3, command)).toMatchObject({ results: [{ ok: true }] });
  });
});

describe('the application', () => {
  it('is told who decides at this sequence', () => {
    let seen: CommandContext | undefined;
    const state = replicated((context) => {
      seen = context;
      return none;
    });
    run(state, open(state), 1, command);
    expect(seen).toEqual({ seq: 2, time: 5, dateOffset: 0, client, validators });
  });

  it('that throws has failed the command, the same at every replica', () => {
    const state = replicated(() => {
      throw new Error('as asked');
    });
    expect(run(state, open(state), 1, command)).toEqual({ kind: 'done', results: [{ ok: false, reason: 'failed' }] });
  });

  it('that cannot go on stops its replica instead of answering unlike the others', () => {
    const state = replicated(() => {
      throw new FatalApplicationError('code is missing');
    });
    const session = open(state);
    expect(() => run(state, session, 1, command)).toThrow(FatalApplicationError);
  });
});

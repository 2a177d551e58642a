/** Elections: reads the current leader, and watches the terms in order. */

import * as v from 'valibot';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { decodeValue } from '../../../../base/encoding/codec.ts';
import { closable } from '../../../../base/runtime/closable.ts';
import type { ReadOptions } from '../../../store/options.ts';
import type { Store } from '../../../store/store.ts';
import { parseReply, readArguments, signalArguments } from '../../../store/store.ts';
import { type LeaderState, leaderState, lockEvent, topicOf } from './commands.ts';
import { lockError } from './lock-errors.ts';
import type { Election, Leader } from './locks.ts';

export function orderedElection({ client, nameOf }: Store, name: string, campaign: Election['campaign']): Election {
  const read = async (options: ReadOptions): Promise<LeaderState> => {
    const answer = await client.query({ kind: 'grant.leader', name }, options);
    if (!answer.ok) throw lockError(name, answer, nameOf);
    return parseReply(leaderState, answer.value);
  };
  return {
    name,
    campaign,
    async leader(options = {}) {
      checkCall('leader', readArguments, options);
      return leaderOf(await read(options));
    },
    watch(options = {}) {
      checkCall('watch', signalArguments, options);
      client.assertRunning();
      return closable(options.signal, async function* (signal) {
        const states = client.watch<LeaderState>({
          topic: topicOf(name),
          fromEvent: stateIn,
          isNews: isAfter,
          signal,
          read: (over) => read({ signal: over }),
        });
        for await (const state of states) yield leaderOf(state);
      });
    },
  };
}

function stateIn(payload: unknown): LeaderState | undefined {
  const event = v.safeParse(lockEvent, payload);
  if (!event.success || event.output.type === 'expired') return undefined;
  if (event.output.type === 'vacant') return { token: event.output.token };
  const { node, token, value } = event.output;
  return value === undefined ? undefined : { token, leader: { node, value } };
}

/** Returns true if `state` is newer. Terms go by token, a vacancy follows its term, and two vacancies are equal. */
export function isAfter(state: LeaderState, last: LeaderState): boolean {
  if (state.leader === undefined && last.leader === undefined) return false;
  if (state.token !== last.token) return state.token > last.token;
  return state.leader === undefined && last.leader !== undefined;
}

function leaderOf({ token, leader }: LeaderState): Leader | undefined {
  if (leader === undefined) return undefined;
  const decoded = decodeValue(leader.value);
  return { node: leader.node, token, value: decoded.ok ? decoded.value : undefined };
}

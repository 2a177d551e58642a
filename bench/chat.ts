/**
 * What a turn of `chatAgent` costs as its history grows, and durable calls beside Restate and Rivet.
 *
 *   npm run bench -- chat [--json] [--rounds 3 --seconds 3 --samples 30 --paced 2 --longTurns 3]
 *
 * `--paced` is the number of answers that each user reads at a real model's pace, and `--longTurns` the rounds of
 * the turn with 520 steps. 0 leaves a part out.
 */
import { measureDurableCalls } from './chat/durable-calls.ts';
import { measureLongTurns } from './chat/long-turn.ts';
import { measurePaced } from './chat/paced.ts';
import { measureTurns } from './chat/turns.ts';
import { benchArguments, report } from './harness.ts';
import { moveToLoopback } from './peers/loopback.ts';

const defaults = { rounds: 3, seconds: 3, samples: 30, paced: 2, longTurns: 3 };
const { json, rounds, seconds, samples, paced, longTurns } = benchArguments(defaults);

moveToLoopback();
// First, while this process has nothing else to do.
const calls = await measureDurableCalls(rounds, seconds);
const figures = {
  ...(paced > 0 && (await measurePaced(paced))),
  ...(await measureLongTurns(longTurns)),
  ...(samples > 0 && (await measureTurns(samples))),
  ...calls,
};
report('chat: turns and durable calls, synced to disk', figures, json);

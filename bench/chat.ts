/**
 * What a turn of `defineChat` costs as its history grows, and durable calls beside Restate and Rivet.
 *
 *   npm run bench -- chat [--json] [--rounds 3 --seconds 3 --samples 30 --paced 2 --longTurns 3]
 *
 * `--paced` is the number of answers that each user reads at a real model's pace, and `--longTurns` the rounds of
 * the turn with 520 steps. 0 leaves a part out.
 *
 * A turn goes through `chats.respond`, without a socket. It sends a question of 400 characters, and a model that takes
 * no time answers with 1,600. Real turns make the histories, and short and long chats alternate. `promptMsAt…` lasts
 * from the call for the settings to the call of the model, and `turnMsAt…` is the rest. `wakingTurnMsAt1000` is a whole
 * turn of an agent that slept. A paced token's lag begins when the model has it ready.
 *
 * Each call changes the state of an agent with `eager: true`, on a new store. Rates are for 64 keys with one caller
 * each. The calls of Restate and Rivet go through their servers, so Quorate's `remote…` figures are the fair
 * comparison. Rivet stores only the state, with `saveState({ immediate: true })`, and its bucket is a folder.
 *
 * In each step of the long turn, the model writes 200 characters and calls a tool, which returns 4,000. The turn has
 * `overlap: 'steer'` and a reader on another replica. `beforeStep` changes the state, and compacts at 150,000 tokens,
 * except in `uncompacted…`. The run fails if an output is missing, or a finished model call is repeated.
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

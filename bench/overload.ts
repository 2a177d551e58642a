/**
 * Chats that arrive faster than one node can answer them. Arrivals do not wait for answers, and nobody tries again.
 * The node, its validator, the model and the readers share one thread. Further validators are processes.
 * With `--calls 1` the work is a durable call of one empty step, on one agent for each user.
 *
 *   npm run bench -- overload [--json] [--seconds 40 --factor 10 --tokens 100 --users 250 --validators 1 --calls 0]
 *
 * A node refuses nothing in the first two seconds, since that may be a burst. The recovery of a short run is mostly
 * that backlog.
 */
import { randomUUID } from 'node:crypto';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { chatsOf, defineChat } from '../src/ai-sdk.ts';
import { createMesh, defineAgent, isQuorateError } from '../src/index.ts';
import { startServer, validatorsIn } from './chat/paced.ts';
import { dueTimesIn, pacedModel } from './chat/paced-model.ts';
import { benchArguments, report, timed } from './harness.ts';
import { Place } from './peers/place.ts';

const defaults = { seconds: 40, factor: 10, tokens: 100, users: 250, validators: 1, calls: 0 };
const { json, seconds, factor, tokens, users, validators, calls } = benchArguments(defaults);
const gapMs = 20;
const answerMs = tokens * gapMs;
/** A refusal that takes longer than this is of a call that was accepted at first. */
const lateMs = 10_000;
const seen = {
  modelCalls: 0,
  calls: 0,
  repeatedSteps: 0,
  tokens: 0,
  finished: 0,
  broken: 0,
  refused: 0,
  refusedLate: 0,
  open: 0,
  sendingMs: 0,
};

await using place = new Place();
const [own, ...others] = await validatorsIn(place, validators);
const starting = others.map((mesh) => startServer(place, { mesh, onlyValidates: true }));
const [mesh] = await Promise.all([createMesh(own), ...starting]);
const model = pacedModel({ tokens, gapMs }, () => seen.modelCalls++);
// Each question has a new chat. If those stayed awake, memory would grow with the answers, and not with the load.
const definition = defineChat({ name: 'chat', idleMs: 1_000, settings: () => ({ model }) });
mesh.agents.host(definition);
const chats = chatsOf(mesh, definition);

/** Refused requests whose bodies are unread. They are used again, so that making the load takes little of the thread. */
const unread: Request[] = [];

function question(): Request {
  const messages = [{ id: randomUUID(), role: 'user', parts: [{ type: 'text', text: 'Go on' }] }];
  const body = JSON.stringify({ trigger: 'submit-message', messages });
  const headers = { 'content-type': 'application/json' };
  return new Request('http://app/', { method: 'POST', headers, body });
}

async function chat(): Promise<void> {
  seen.open++;
  const request = unread.pop() ?? question();
  const response = await chats.respond(randomUUID(), request);
  if (!request.bodyUsed) unread.push(request);
  if (response.headers.has('retry-after')) seen.refused++;
  else {
    let got = 0;
    for await (const chunk of response.body ?? []) {
      const { length } = dueTimesIn(Buffer.from(chunk).toString());
      got += length;
      seen.tokens += length;
    }
    seen[got === tokens ? 'finished' : 'broken']++;
  }
  seen.open--;
}

/** The calls of an agent run in order, so a step is a repeat unless its number is the highest. */
const lastSteps = new Map<string, number>();
const counter = defineAgent({
  name: 'counter',
  state: { count: 0 },
  actions: {
    async add({ key, state, flow }, number: number): Promise<void> {
      await flow.step('note', () => {
        if (number <= (lastSteps.get(key) ?? -1)) seen.repeatedSteps++;
        lastSteps.set(key, number);
      });
      state.count++;
    },
  },
});
const kind = mesh.agents.host(counter);
const counters = Array.from({ length: users }, (_, user) => kind.get(`${user}`));

async function call(user: number = seen.calls % users): Promise<void> {
  seen.open++;
  const began = performance.now();
  try {
    await counters[user]?.add(seen.calls++);
    seen.finished++;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    const isRefused = error.data['reason'] === 'overloaded';
    seen[isRefused ? 'refused' : 'broken']++;
    if (isRefused && performance.now() - began > lateMs) seen.refusedLate++;
  }
  seen.open--;
}

const ask = calls ? call : chat;

/** Sends questions at a fixed rate, and returns by how much a count has grown in a second. */
async function offer(perSec: number, ms: number, count: keyof typeof seen): Promise<number> {
  const [began, before] = [performance.now(), seen[count]];
  for (let sent = 0; performance.now() < began + ms; await sleep(5)) {
    const now = performance.now();
    for (const due = ((now - began) * perSec) / 1_000; sent < due; sent++) void ask();
    seen.sendingMs += performance.now() - now;
  }
  return ((seen[count] - before) * 1_000) / (performance.now() - began);
}

/** These users ask again when they have their answer. So the node is never idle, has no backlog, and refuses nobody. */
async function bestRate(): Promise<number> {
  let isOver = false;
  const converse = async (user: number): Promise<void> => {
    await sleep((2 * answerMs * user) / users);
    while (!isOver) await ask(user);
  };
  for (let user = 0; user < users; user++) void converse(user);
  // Until the code is compiled, the rate is too low, and would flatter the rate under overload.
  await sleep(2 * answerMs + 12_000);
  // Tokens come more evenly than the ends of answers.
  const best = (await offer(0, 5 * answerMs, calls ? 'finished' : 'tokens')) / (calls ? 1 : tokens);
  isOver = true;
  return best;
}

async function untilAnswered(): Promise<void> {
  while (seen.open > 0) await sleep(20);
}

function heapMB(): number {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 1e6;
}

const bestPerSec = await bestRate();
const turns = monitorEventLoopDelay();
turns.enable();
const firstHalf = await offer(factor * bestPerSec, 500 * seconds, 'finished');
const heapHalfwayMB = heapMB();
const secondHalf = await offer(factor * bestPerSec, 500 * seconds, 'finished');
const heapAtEndMB = heapMB();
const healthTold = Number(mesh.health().findings.some(({ check }) => check === 'load'));
const recoveryMs = await timed(untilAnswered);
const { refused, sendingMs } = seen;
await offer(bestPerSec / 2, answerMs, 'finished');
const lastAnswerMs = await timed(untilAnswered);

const figures = {
  ...(calls
    ? { repeatedSteps: seen.repeatedSteps, refusedLate: seen.refusedLate }
    : { repeatedModelCalls: seen.modelCalls - seen.finished - seen.broken }),
  brokenAnswers: seen.broken,
  bestPerSec,
  overloadedRatio: (firstHalf + secondHalf) / 2 / bestPerSec,
  secondHalfRatio: secondHalf / bestPerSec,
  sendingShare: sendingMs / (1_000 * seconds),
  ...{ refused, healthTold, heapHalfwayMB, heapAtEndMB, longestTurnMs: turns.max / 1e6, recoveryMs },
  refusedAfterwards: seen.refused - refused,
  answerAfterwardsRatio: lastAnswerMs / answerMs,
};
report(`overload: ${factor} times the ${calls ? 'calls' : 'chats'} that a node can serve`, figures, json);
await mesh.stop();

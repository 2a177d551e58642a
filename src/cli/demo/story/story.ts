/** What happens in `npm start`. It reaches the agents only as a user's page would: as a client, with a token. */
import { type Client, type ClientAgent, type ClientRun, connect, isQuorateError } from '../../../client.ts';
import { paint } from '../../../control/text.ts';
import type { Assistant } from './assistant.ts';
import type { Hosts } from './hosts.ts';
import type { Narrator } from './narrator.ts';
import { halfAnswer, type ServedServices, wholeAnswer } from './services.ts';

export interface Stage {
  readonly hosts: Hosts;
  readonly services: ServedServices;
  readonly narrator: Narrator;
}

const assistant = (client: Client, user: string): ClientAgent<Assistant> =>
  client.agents.get<Assistant>('assistant', user);
const homeOf = (index: number): string => `${index + 1} Station Road`;
const adasAnswer = 'assistant/ada/Lisbon';

/** Rejects at the first claim that is not true. */
export async function tellStory(stage: Stage, userCount: number): Promise<void> {
  const { hosts, narrator } = stage;
  const users = ['ada', 'bob', ...Array.from({ length: userCount - 2 }, (_, i) => `user-${i + 3}`)];

  narrator.chapter('1. An agent for every user');
  const urls = await hosts.start();
  const can = ['call', 'read', 'approve'] as const;
  const adasToken = await hosts.grant({ subject: 'ada', agents: [{ name: 'assistant/ada', can }] });
  const appsToken = await hosts.grant({
    subject: 'app',
    agents: [{ prefix: 'assistant/', can }],
    limits: { openRequests: 2 * userCount },
  });
  narrator.say('Three processes run. Each hosts agents and keeps a copy of the data.');
  using app = connect(urls, { token: appsToken });
  using ada = connect(urls, { token: adasToken });
  await Promise.all(users.map((user, i) => assistant(app, user).setHome(homeOf(i))));
  narrator.say(`${userCount} users have each told their own travel agent where they live.`);

  narrator.chapter('2. A call survives kill -9');
  await bookThroughKill(stage, ada);

  narrator.chapter('3. Users reach only their own agent');
  const outcome = await assistant(ada, 'bob')
    .profile()
    .catch((error: unknown) => {
      if (isQuorateError(error)) return error.code;
      throw error;
    });
  narrator.check("Ada's token is refused for Bob's agent: NOT_PERMITTED.", outcome, 'NOT_PERMITTED');

  narrator.chapter('4. Everything survives the loss of all processes');
  const bobsCall = await assistant(app, 'bob').book.start('Vienna');
  narrator.say(`Bob's agent asks: ${await questionOf(bobsCall)} He is away.`);
  // The hosts come back on other ports.
  for (const client of [app, ada]) client.close();
  await hosts.killAll();
  narrator.say(paint.red('kill -9 ends the other two processes. Nothing runs now.'));
  using later = connect(await hosts.start(), { token: appsToken });
  narrator.say('All three have started again from their disks.');
  await findEverything(stage, later, users, bobsCall.id);
}

async function bookThroughKill({ hosts, services, narrator }: Stage, ada: Client): Promise<void> {
  const writer = (): string => services.callers('model', 'assistant/ada').at(-1) ?? '';
  const call = await assistant(ada, 'ada').book.start('Lisbon');
  narrator.say('Ada books a trip: reserve a seat, ask her, charge her card, answer.');
  narrator.say(`Her agent: ${await questionOf(call)}`);
  narrator.check('The seat is reserved, and the charge waits for her approval.', effectsOf(services, 'ada'), {
    reserved: 1,
    charged: 0,
  });
  await call.approve('pay', true);
  narrator.say('Ada approves. Her card is charged, and the answer streams in.');

  let answer = '';
  let killed: string | undefined;
  const read = async (): Promise<void> => {
    for await (const entry of ada.streams.get<string>(adasAnswer).read()) {
      if (entry.type === 'restart') answer = '';
      if (entry.type !== 'item') continue;
      if (killed !== undefined && answer === '') {
        narrator.say(`${writer()} takes over, and begins the unfinished step again.`);
      }
      answer += entry.value;
      narrator.stream(entry.value);
      if (killed !== undefined || answer !== halfAnswer) continue;
      killed = writer();
      narrator.say(paint.red(`kill -9 ${hosts.kill(killed)} ends ${killed}, where her agent runs.`));
    }
  };
  await Promise.all([read(), call.result()]);
  narrator.check(
    `The call ended on ${writer()}, and Ada has the whole answer.`,
    { answer, moved: killed !== undefined && writer() !== killed },
    { answer: wholeAnswer, moved: true },
  );
  narrator.check('No finished step ran again: one seat, one charge.', effectsOf(services, 'ada'), {
    reserved: 1,
    charged: 1,
  });
}

async function findEverything(
  { services, narrator }: Stage,
  app: Client,
  users: readonly string[],
  bobsCall: string,
): Promise<void> {
  const profiles = await Promise.all(users.map((user) => assistant(app, user).profile()));
  const forgotten = users.filter((_, i) => profiles[i]?.home !== homeOf(i));
  narrator.check(`All ${users.length} agents remember their users.`, { forgotten }, { forgotten: [] });

  let answer = '';
  for await (const { value } of app.streams.get<string>(adasAnswer).items({ live: false })) answer += value;
  narrator.check(
    "Ada's trip and her answer are still there.",
    { trips: profiles[0]?.trips, answer },
    { trips: ['Lisbon'], answer: wholeAnswer },
  );

  const call = app.workflows.get(bobsCall);
  narrator.check(
    "Bob's call still waits for his approval.",
    (await call.status()).waitsFor.map(({ name }) => name),
    ['pay'],
  );
  await call.approve('pay', true);
  await call.result();
  narrator.check('He approves, and it ends: one seat, one charge.', effectsOf(services, 'bob'), {
    reserved: 1,
    charged: 1,
  });
}

/** Waits until the call asks for an approval. */
async function questionOf(call: ClientRun<unknown>): Promise<string> {
  for await (const {
    waitsFor: [wait],
  } of call.watch())
    if (wait !== undefined) return paint.cyan(String(wait.question));
  await call.result(); // Throws the error of a call that has failed.
  throw new Error('The call has ended without asking for an approval.');
}

function effectsOf({ callers }: ServedServices, user: string): { reserved: number; charged: number } {
  return {
    reserved: callers('reserve', `assistant/${user}`).length,
    charged: callers('charge', `assistant/${user}`).length,
  };
}

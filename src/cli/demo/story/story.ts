/** What happens in `npm start`. It calls the agents only as an application's page would: as a client, with a token. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, type ClientAgent, connect } from '../../../client.ts';
import { paint } from '../../../control/text.ts';
import type { Till } from './chain.ts';
import type { Hosts, Route, TillProcess } from './hosts.ts';
import type { Narrator } from './narrator.ts';
import { bestTemperature, hours, type ServedServices, type Services } from './services.ts';
import type { Editor, Translator } from './team.ts';

export interface Stage {
  readonly hosts: Hosts;
  readonly services: ServedServices;
  readonly narrator: Narrator;
}

const team = Object.keys(hours);
const chapters = ['I', 'II', 'III'];
/** The runs after which the demo takes a chain for a runaway. */
const tooDeep = 5;
const trialsInRound = 4;
/** Trials are partly random. They usually tune the variable within `minRounds`, and otherwise go on. */
const minRounds = 3;
const maxRounds = 12;
const pollMs = 100;

const nameOf = (id: string): string => id.slice(id.indexOf('/') + 1);
const editor = (app: Client): ClientAgent<Editor> => app.agents.get<Editor>('editor', 'book');
const translator = (app: Client, id: string): ClientAgent<Translator> =>
  app.agents.get<Translator>('translator', nameOf(id));
const isTuned = (temperature: number, within = 0.25): boolean => Math.abs(temperature - bestTemperature) < within;

/** Rejects at the first claim that is not true. */
export async function tellStory(stage: Stage, translators: number): Promise<void> {
  const { hosts, narrator } = stage;
  narrator.chapter('1. Discovery');
  const urls = await hosts.start();
  const token = await hosts.grant({
    subject: 'app',
    agents: [{ prefix: '', can: ['call', 'read'] }],
    limits: { openRequests: 2 * translators + 100 },
  });
  narrator.say('Three processes run. Each hosts agents and keeps a copy of the data.');
  using app = connect(urls, { token });
  await discover(stage, app, translators);

  narrator.chapter('2. An allocation');
  await shareOut(stage, app);

  narrator.chapter('3. A round, through kill -9');
  await decideThroughKill(stage, app);

  narrator.chapter('4. A cognitive variable');
  await tune(stage, app);

  narrator.chapter('5. A barrier, through the loss of all processes');
  const waiting = await Promise.all(team.slice(0, -1).map((id) => waitAtBarrier(app, id)));
  app.close(); // The hosts come back on other ports.
  await hosts.killAll();
  narrator.say(paint.red('ada and bo have translated, and wait for cy. kill -9 ends all hosts.'));
  using later = connect(await hosts.start(), { token });
  narrator.say('All three have started again from their disks. Now cy translates.');
  await publish(stage, later, waiting);

  narrator.chapter('6. A runaway');
  await stopRunaway(stage, later);

  narrator.chapter('7. Two tills that are cut off');
  await sellOffline(stage);
}

async function discover({ narrator }: Stage, app: Client, count: number): Promise<void> {
  const others = Array.from({ length: count - team.length }, (_, i) => `translator/${i + 1}`);
  await Promise.all([
    ...team.map((id) => translator(app, id).learn('Portuguese')),
    ...others.map((id, i) => translator(app, id).learn(i % 2 === 0 ? 'French' : 'Korean')),
  ]);
  while ((await editor(app).translators())?.awake !== 0) await sleep(pollMs);
  const found = await editor(app).recruit('Portuguese');
  narrator.say(`${count} translators are asleep. A search for Portuguese finds ${found.map(nameOf).join(', ')}.`);
  narrator.check(
    'Those are all who know it, and the search woke nobody.',
    { found, awake: (await editor(app).translators())?.awake },
    { found: team, awake: 0 },
  );
}

/** Tries every way to give each bidder one chapter. */
function leastHours([own, ...others]: readonly (readonly number[])[], taken: readonly number[] = []): number {
  const totals = own?.map((price, i) => (taken.includes(i) ? Infinity : price + leastHours(others, [...taken, i])));
  return Math.min(...(totals ?? [0]));
}

async function shareOut({ narrator }: Stage, app: Client): Promise<void> {
  const awards = await editor(app).shareOut(chapters);
  const plan = awards.map(({ agent, lot, price }) => `${lot} to ${nameOf(agent)} (${price}h)`);
  narrator.say(`They bid for chapters: ${plan.join(', ')}.`);
  const total = awards.reduce((sum, { price }) => sum + price, 0);
  narrator.check(
    `Each has accepted one, and no plan takes less than these ${total} hours.`,
    { winners: awards.map(({ agent }) => agent).sort(), total },
    { winners: team, total: leastHours(Object.values(hours)) },
  );
}

async function decideThroughKill({ hosts, services, narrator }: Stage, app: Client): Promise<void> {
  const round = await editor(app).decide.start('Publish on Friday?');
  narrator.say('The editor asks all three whether to publish on Friday.');
  const { agent, host } = await services.stalled;
  narrator.say(paint.red(`kill -9 ${hosts.kill(host)} ends ${host}, where ${nameOf(agent)} is still thinking.`));
  const { winner, votes, answers } = await round.result();
  const successor = services.requests.findLast((one) => one.service === 'judge' && one.agent === agent)?.host;
  narrator.check(
    `${nameOf(agent)} has answered from ${successor}, and '${winner}' wins with ${votes} of ${team.length}.`,
    { winner, votes, answers, moved: successor !== host },
    { winner: 'yes', votes: 2, answers: team.length, moved: true },
  );
}

async function tune({ narrator }: Stage, app: Client): Promise<void> {
  let temperature = await editor(app).temperature();
  narrator.say(`The model's temperature is ${temperature}. They try others, and score each.`);
  const path: string[] = [];
  for (let round = 1; round <= maxRounds; round++) {
    const trials = team.flatMap((id) => Array.from({ length: trialsInRound }, () => translator(app, id).practise()));
    await Promise.all(trials);
    temperature = await editor(app).temperature();
    path.push(temperature.toFixed(2));
    if (round >= minRounds && isTuned(temperature, 0.12)) break;
  }
  const count = path.length * team.length * trialsInRound;
  narrator.say(`Over ${count} trials it moves to ${paint.cyan(path.slice(-6).join(', '))}.`);
  const tuned = isTuned(temperature);
  narrator.check(
    `That is near the best value, ${bestTemperature}, which no agent was told.`,
    { tuned },
    { tuned: true },
  );
}

/** Starts the agent's delivery, and resolves with the id of that call once it waits at the barrier. */
async function waitAtBarrier(app: Client, id: string): Promise<string> {
  const call = await translator(app, id).deliver.start(team);
  for (;;) {
    const { delay, endedAt } = await call.status();
    if (delay?.kind === 'barrier' || endedAt !== undefined) return call.id;
    await sleep(pollMs);
  }
}

async function publish({ services, narrator }: Stage, app: Client, waiting: readonly string[]): Promise<void> {
  await translator(app, 'translator/cy').deliver(team);
  await Promise.all(waiting.map((id) => app.workflows.get(id).result()));
  const steps: (keyof Services)[] = ['translate', 'publish'];
  narrator.check(
    'Each translated once, and none published before all had.',
    services.requests.map(({ service }) => service).filter((service) => steps.includes(service)),
    steps.flatMap((step) => team.map(() => step)),
  );
  const remembered = isTuned(await editor(app).temperature());
  narrator.check('The temperature is still tuned.', { remembered }, { remembered: true });
}

async function stopRunaway({ hosts, narrator }: Stage, app: Client): Promise<void> {
  const { id: origin } = await translator(app, 'translator/ada').thank.start('bo');
  let tree = await hosts.chain({ origin });
  while (tree.runs.length < tooDeep) tree = await sleep(pollMs).then(() => hosts.chain({ origin }));
  const agents = tree.runs.slice(0, tooDeep).map(({ agent = '' }) => nameOf(agent));
  narrator.say(`Two thank each other for ever. The tree: ${agents.join(' > ')} …`);
  tree = await hosts.chain({ origin, isToStop: true });
  // Each run that finishes sends the next, so the chain has ended only when one is cancelled.
  const last = (): string | undefined => tree.runs.at(-1)?.state;
  while (tree.isStopped && last() !== 'cancelled') tree = await sleep(pollMs).then(() => hosts.chain({ origin }));
  narrator.check(
    `One cancel by its origin has stopped the chain, after ${tree.runs.length} runs.`,
    { isStopped: tree.isStopped, last: last() },
    { isStopped: true, last: 'cancelled' },
  );
}

async function untilLinked(till: TillProcess): Promise<Route> {
  for (;;) {
    const route = await till.route();
    if (route.isUp) return route;
    await sleep(pollMs);
  }
}

async function sellOffline({ hosts, services, narrator }: Stage): Promise<void> {
  const [first, second] = hosts.tills;
  const open = async (isCut: boolean, neighbour?: string): Promise<Client> => {
    const { url } = await first.start({ isCut }, neighbour);
    return connect(url, { token: await first.grant({ subject: 'cashier', agents: [`till/${first.site}`] }) });
  };
  const sell = (page: Client, item: string): Promise<number> => page.agents.get<Till>('till', first.site).sell(item);
  const booked = (): string[] => services.requests.flatMap(({ service, agent }) => (service === 'book' ? [agent] : []));
  const untilBooked = async (item: string): Promise<void> => {
    while (!booked().includes(item)) await sleep(pollMs);
  };

  const [opened, { addresses }] = await Promise.all([open(false), second.start({ isCut: false })]);
  using page = opened;
  await Promise.all(hosts.tills.map(untilLinked));
  await sell(page, 'tea');
  await untilBooked('tea');
  narrator.say('Two tills join, with the hosts as their office. The first sells tea.');
  await Promise.all(hosts.tills.map((till) => till.setCable({ isCut: true })));
  await sell(page, 'coffee');
  narrator.say('Both lose their uplinks. The first sells coffee.');
  page.close();
  narrator.say(paint.red(`kill -9 ${await first.kill()} ends it. Only the second gets its uplink back.`));
  const whileCut = booked();
  await second.setCable({ isCut: false });
  using later = await open(true, addresses[0]);
  const sold = await sell(later, 'cake');
  narrator.say('The first starts again, grants a token, and sells cake.');
  await untilBooked('cake');
  const { via } = await untilLinked(first);
  narrator.check(
    'Its sales have reached the office through its neighbour, each once.',
    { sold, whileCut, afterwards: booked(), via },
    { sold: 3, whileCut: ['tea'], afterwards: ['tea', 'coffee', 'cake'], via: second.site },
  );
}

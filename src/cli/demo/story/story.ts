/** What happens in `npm start`. It reaches the agents only as an application's page would: as a client, with a token. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, type ClientAgent, connect } from '../../../client.ts';
import { paint } from '../../../control/text.ts';
import type { Till } from './chain.ts';
import type { Hosts } from './hosts.ts';
import type { Narrator } from './narrator.ts';
import { bestTemperature, type ServedServices, type Services, worth } from './services.ts';
import type { Editor, Translator } from './team.ts';

export interface Stage {
  readonly hosts: Hosts;
  readonly services: ServedServices;
  readonly narrator: Narrator;
}

const team = Object.keys(worth);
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

  narrator.chapter('2. An auction');
  await sell(stage, app);

  narrator.chapter('3. A vote, through kill -9');
  await decideThroughKill(stage, app);

  narrator.chapter('4. A cognitive variable');
  await tune(stage, app);

  narrator.chapter('5. A barrier, through the loss of all processes');
  const waiting = await Promise.all(team.slice(0, -1).map((id) => waitAtBarrier(app, id)));
  narrator.say('ada and bo have translated their chapters, and wait for cy.');
  app.close(); // The hosts come back on other ports.
  await hosts.killAll();
  narrator.say(paint.red('kill -9 ends the other two processes. Nothing runs now.'));
  using later = connect(await hosts.start(), { token });
  narrator.say('All three have started again from their disks. Now cy translates.');
  await publish(stage, later, waiting);

  narrator.chapter('6. A shop that is cut off');
  await sellOffline(stage);
}

async function discover({ narrator }: Stage, app: Client, count: number): Promise<void> {
  const others = Array.from({ length: count - team.length }, (_, i) => `translator/${i + 1}`);
  await Promise.all([
    ...team.map((id) => translator(app, id).learn('Portuguese')),
    ...others.map((id, i) => translator(app, id).learn(i % 2 === 0 ? 'French' : 'Korean')),
  ]);
  while ((await editor(app).translators())?.awake !== 0) await sleep(pollMs);
  narrator.say(`${count} translators have each learnt a language, and now sleep on disk.`);
  const found = await editor(app).recruit('Portuguese');
  narrator.say(`An editor searches for Portuguese, and finds ${found.map(nameOf).join(', ')}.`);
  narrator.check(
    'Those are all who know it, and the search woke nobody.',
    { found, awake: (await editor(app).translators())?.awake },
    { found: team, awake: 0 },
  );
}

async function sell({ narrator }: Stage, app: Client): Promise<void> {
  narrator.say('The editor offers an hour on a GPU. That wakes the three.');
  const sale = await editor(app).sell('an hour on a GPU');
  narrator.say(`Their sealed bids: ${team.map((id) => `${nameOf(id)} ${worth[id]}`).join(', ')}.`);
  narrator.check('ada wins, and pays the second price: 650.', sale, { winner: 'translator/ada', price: 650 });
}

async function decideThroughKill({ hosts, services, narrator }: Stage, app: Client): Promise<void> {
  const vote = await editor(app).decide.start('Publish on Friday');
  narrator.say('The editor proposes to publish on Friday. All three must agree.');
  const { agent, host } = await services.stalled;
  narrator.say(paint.red(`kill -9 ${hosts.kill(host)} ends ${host}, where ${nameOf(agent)} is still thinking.`));
  const outcome = await vote.result();
  const successor = services.requests.findLast((one) => one.service === 'judge' && one.agent === agent)?.host;
  narrator.check(
    `${nameOf(agent)} has voted from ${successor}, and the plan is accepted.`,
    { outcome, moved: successor !== host },
    { outcome: 'accepted', moved: true },
  );
}

async function tune({ narrator }: Stage, app: Client): Promise<void> {
  let temperature = await editor(app).temperature();
  narrator.say(`The model's temperature is ${temperature}. They try others, and score each.`);
  for (let round = 1; round <= maxRounds; round++) {
    const trials = team.flatMap((id) => Array.from({ length: trialsInRound }, () => translator(app, id).practise()));
    await Promise.all(trials);
    temperature = await editor(app).temperature();
    narrator.say(`After ${round * trials.length} trials: ${paint.cyan(temperature.toFixed(2))}`);
    if (round >= minRounds && isTuned(temperature, 0.12)) break;
  }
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

async function sellOffline({ hosts: { shop }, services, narrator }: Stage): Promise<void> {
  const open = async (isCut: boolean): Promise<Client> => {
    const url = await shop.start({ isCut });
    return connect(url, { token: await shop.grant({ subject: 'cashier', agents: ['till/shop'] }) });
  };
  const sell = (page: Client, item: string): Promise<number> => page.agents.get<Till>('till', 'shop').sell(item);
  const booked = (): string[] => services.requests.flatMap(({ service, agent }) => (service === 'book' ? [agent] : []));
  const untilBooked = async (item: string): Promise<void> => {
    while (!booked().includes(item)) await sleep(pollMs);
  };

  using page = await open(false);
  await sell(page, 'tea');
  await untilBooked('tea');
  narrator.say('A shop is invited, and sells tea. The three hosts are its office.');
  await shop.setCable({ isCut: true });
  await sell(page, 'coffee');
  narrator.say('Its link is cut. It sells coffee.');
  page.close();
  narrator.say(paint.red(`kill -9 ${await shop.kill()} ends the shop.`));
  using later = await open(true);
  const sold = await sell(later, 'cake');
  narrator.say('It starts again without a link, grants a token, and sells cake.');
  const whileCut = booked();
  await shop.setCable({ isCut: false });
  await untilBooked('cake');
  narrator.check(
    'With the link back, the office has counted each sale once.',
    { sold, whileCut, afterwards: booked() },
    { sold: 3, whileCut: ['tea'], afterwards: ['tea', 'coffee', 'cake'] },
  );
}

/** The application of incidents.test.ts. Its providers are files: each hangs or fails while a file of its name exists. */
import { appendFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { defineAgent, type Mesh } from 'quorate';

const fileOf = (provider: string): string => join(process.env['PROVIDERS'] as string, provider);
const isBroken = (provider: string): boolean => existsSync(fileOf(provider));

/** It ignores the step's signal, as most hung calls do. Each such call adds a byte to the file. */
async function ask(provider: string): Promise<void> {
  if (!isBroken(provider)) return;
  appendFileSync(fileOf(provider), '.');
  await new Promise(() => {});
}

export const account = defineAgent({
  name: 'account',
  actions: {
    watch: ({ alarms }, everyMs: number) => alarms.set('poll', { everyMs }),
    poll() {},
    subscribe({ send, key }, plan: string) {
      send<{ charge(input: object): void }>('account', key).charge({ plan }, { delayMs: 86_400_000 });
    },
    charge() {},
    settle: ({ flow }) => flow.step('ask the bank', () => ask('bank')),
    remind: ({ flow }) => flow.sleep(86_400_000),
  },
});

export default function load(mesh: Mesh): void {
  const { workflows, coordination } = mesh;
  mesh.agents.host(account);
  workflows.define('sync', (flow) => flow.step('fetch', () => ask('catalogue')));
  workflows.define('ship', (flow) => flow.step('label', () => 'sent'));
  workflows.define('refund', async (flow) => (await flow.approve('pay')).approved);
  workflows.define('order', (flow) => flow.event('paid'));
  const firstStep = process.env['ONBOARDING'];
  if (firstStep !== undefined)
    workflows.define('onboard', async (flow) => {
      await flow.step(firstStep, () => 0);
      await flow.event('confirmed');
    });
  void coordination.tasks('mail').work(() => pause(1_000));
  void coordination.tasks('bills').work(
    ({ key }) => {
      if (isBroken('billing')) throw new Error(`503 for bill ${key}`);
    },
    { concurrency: 10 },
  );
}

/** A shop whose payment provider can fail. */
import { expect } from 'vitest';
import { defineAgent, type Mesh } from '../../src/index.ts';

export function openShop(mesh: Mesh) {
  const provider = {
    /** Returns the error with which the provider answers, if any. */
    errorFor: (_order: string): string | undefined => undefined,
    charged: [] as string[],
  };
  const charge = (key: string): void => {
    const error = provider.errorFor(key);
    if (error !== undefined) throw new Error(error);
    provider.charged.push(key);
  };
  const payment = defineAgent({
    name: 'payment',
    retryMessages: { retries: 0 },
    actions: { charge: ({ flow, key }) => flow.step('provider', () => charge(key), { retries: 0 }) },
  });
  const courier = defineAgent({ name: 'courier', actions: { collect: ({ flow }) => flow.sleep(3_600_000) } });
  const parcel = defineAgent({
    name: 'parcel',
    actions: { ship: ({ flow }) => flow.call(courier, 'north').collect() },
  });
  const order = defineAgent({
    name: 'order',
    actions: {
      async place({ flow, key }) {
        await flow.send(payment, key).charge();
        await flow.call(parcel, key).ship();
      },
      refund: async ({ flow }) => (await flow.approve('refund', { cents: 1_200 })).approved,
    },
  });
  mesh.agents.host(courier);
  mesh.agents.host(parcel);
  const [payments, orders] = [mesh.agents.host(payment), mesh.agents.host(order)];
  const billing = mesh.agents.host(
    defineAgent({
      name: 'billing',
      actions: {
        bill({ send }, keys: readonly string[]) {
          for (const key of keys) send(payment, key).charge();
        },
      },
    }),
  );
  const pay = (keys: readonly string[]) => Promise.allSettled(keys.map((key) => payments.get(key).charge()));
  /** Charges with one-way messages, and resolves when all have ended. */
  async function bill(keys: readonly string[]): Promise<void> {
    await billing.get('all').bill(keys);
    await expect
      .poll(() => mesh.workflows.select('kind=payment open=true').count(), { timeout: 30_000 })
      .toMatchObject({ total: 0 });
  }
  return { provider, payments, orders, pay, bill };
}

export const orderKeys = (from: number, length: number): string[] =>
  Array.from({ length }, (_, at) => `order-${from + at}`);

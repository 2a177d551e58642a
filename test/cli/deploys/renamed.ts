import { defineAgent } from '../../../src/index.ts';

export const wallet = defineAgent({ name: 'wallet', actions: { topUp: () => undefined } });

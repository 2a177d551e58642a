import { accountOf } from './shop.ts';

export const account = accountOf('patched');

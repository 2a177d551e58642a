import { accountOf, orderOf } from './shop.ts';

export const account = accountOf('always');
export default orderOf('hold');

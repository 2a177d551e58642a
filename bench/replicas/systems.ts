import { quorate } from './quorate.ts';
import { restate } from './restate.ts';
import type { Setup, System } from './system.ts';

export const systems: Readonly<Record<Setup['system'], System>> = { quorate, base: quorate, restate };

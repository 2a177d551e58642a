/** `mesh.schedules`. Schedules are in the root, but an alarm is in the home of its agent. */
import { checkCall } from '../../base/checks/arguments.ts';
import type { Warn } from '../../base/reporting/warn-once.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { Homed } from '../homes/homed.ts';
import { type Home, type Homes, PerHome } from '../homes/homes.ts';
import { homesUnder, merged, sumOf } from '../homes/listing.ts';
import { agentsOfAlarms, alarmsPrefix, isAlarm } from './alarm-names.ts';
import { listArguments, MeshSchedules, prefixArguments } from './mesh-schedules.ts';
import type { ListSchedulesOptions, ScheduleStatus, Schedules } from './schedules.ts';

export class HomeSchedules implements Schedules {
  readonly #homes: Homes;
  readonly #all: PerHome<MeshSchedules>;

  constructor(homes: Homes, warn: Warn) {
    this.#homes = homes;
    this.#all = new PerHome(({ store }) => new MeshSchedules(store, warn));
  }

  set(...given: Parameters<Schedules['set']>): ReturnType<Schedules['set']> {
    return this.#all.at(this.#homes.root).set(...given);
  }

  get(name: string, options?: OrderingOptions): ReturnType<Schedules['get']> {
    return this.#use(name, options, (schedules) => schedules.get(name, options));
  }

  pause(name: string, options?: OrderingOptions): Promise<void> {
    return this.#use(name, options, (schedules) => schedules.pause(name, options));
  }

  resume(name: string, options?: OrderingOptions): Promise<void> {
    return this.#use(name, options, (schedules) => schedules.resume(name, options));
  }

  trigger(name: string, options?: OrderingOptions): Promise<string> {
    return this.#use(name, options, (schedules) => schedules.trigger(name, options));
  }

  delete(name: string, options?: OrderingOptions): Promise<boolean> {
    return this.#use(name, options, (schedules) => schedules.delete(name, options));
  }

  async *list(options?: ListSchedulesOptions): AsyncGenerator<ScheduleStatus, void> {
    const { onAbsent, ...range } = checkCall('list', listArguments, options);
    const { prefix, stalled } = range;
    // A list of stalled schedules has alarms too.
    const homes = await this.#homesUnder(stalled && alarmsPrefix.startsWith(prefix) ? alarmsPrefix : prefix, range);
    yield* merged(
      homes,
      (home) => this.#all.at(home).list(range),
      ({ name }) => name,
      onAbsent,
    );
  }

  async deleteAll(prefix: string, options?: OrderingOptions): Promise<number> {
    checkCall('deleteAll', prefixArguments, options, { prefix });
    return sumOf(await this.#homesUnder(prefix, options), (home) => this.#all.at(home).deleteAll(prefix, options));
  }

  async #homesUnder(prefix: string, options: OrderingOptions | undefined): Promise<readonly Home[]> {
    return isAlarm(prefix) ? homesUnder(this.#homes, agentsOfAlarms(prefix), options) : [this.#homes.root];
  }

  #use<T>(name: string, options: OrderingOptions | undefined, act: (schedules: Schedules) => Promise<T>): Promise<T> {
    const agent = typeof name === 'string' && isAlarm(name) ? agentsOfAlarms(name) : '';
    return new Homed(this.#homes, agent, (home) => this.#all.at(home)).use('find', options, act);
  }
}

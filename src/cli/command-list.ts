/** The list of commands in `quorate --help`: the common ones with their summaries, and then the names of the others. */
import { type Command, Help, type HelpConfiguration } from 'commander';

export const commonHeading = 'Common commands:';
const moreHeading = "More commands, which 'quorate help commands' describes:";

/** What most people need, in the order in which they come to need it. */
export const commonCommands: readonly string[] = [
  'demo',
  'init',
  'up',
  'status',
  'doctor',
  'dashboard',
  'agents',
  'inspect',
  'call',
  'workflows',
  'check',
  'backup',
];

/** Wraps the help even in a narrow terminal. */
export const wrapping: HelpConfiguration = { minWidthToWrap: 20 };

/** Lists every command with its summary. Bare names leave room for a whole sentence. */
export const fullList: HelpConfiguration = { ...wrapping, subcommandTerm: (command) => command.name() };

/** Shortens each group but the first to a line of names. */
export function shortList(program: Command): HelpConfiguration {
  const others = Map.groupBy(program.commands, (command) => command.helpGroup());
  others.delete(commonHeading);
  const width = Math.max(...others.keys().map(({ length }) => length));
  const lines = (help: Help): string[] =>
    [...others].map(([heading, all]) => help.formatItem(heading, width, all.map((one) => one.name()).join(', '), help));
  return {
    ...fullList,
    formatItemList: (heading, items, help) =>
      others.has(heading) ? [] : Help.prototype.formatItemList.call(help, heading, items, help),
    formatHelp: (command, help) =>
      [Help.prototype.formatHelp.call(help, command, help), moreHeading, ...lines(help), ''].join('\n'),
  };
}

import type { MultiaddrConnection, Upgrader, UpgraderOptions } from '@libp2p/interface';

/** Returns a view of `target` in which some members are replaced. All others, also unknown ones, are the target's. */
export function overriding<T extends object>(target: T, overrides: Partial<T>): T {
  return new Proxy(target, {
    get(_, key) {
      if (Object.hasOwn(overrides, key)) return overrides[key as keyof T];
      const member: unknown = Reflect.get(target, key);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
}

/** Returns dial options that show the new connection to `look` before it is upgraded. */
export function beforeUpgrade<Options extends { readonly upgrader: Upgrader }>(
  options: Options,
  look: (connection: MultiaddrConnection) => void,
): Options {
  const upgrader = overriding(options.upgrader, {
    upgradeOutbound(connection: MultiaddrConnection, settings: UpgraderOptions) {
      look(connection);
      return options.upgrader.upgradeOutbound(connection, settings);
    },
  });
  return { ...options, upgrader };
}

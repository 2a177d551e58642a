/**
 * Makes a later version of Quorate of these sources, for `node --import`: one that says more than this one in its hello and in its feeds, as PROTOCOL.md allows
 * (under "Versions"), and speaks the wire versions in `TEST_WIRE_VERSIONS`.
 */
import { registerHooks } from 'node:module';
import manifest from '../../package.json' with { type: 'json' };

const wireVersions = process.env['TEST_WIRE_VERSIONS'] ?? '{ min: 2, max: 3 }';

const changes: Readonly<Record<string, readonly (readonly [old: string, next: string])[]>> = {
  'src/base/version.ts': [[`version = '${manifest.version}'`, "version = '9.0.0'"]],
  'src/p2p/handshake/hello.ts': [
    ['wireVersions = { min: 2, max: 2 }', `wireVersions = ${wireVersions}`],
    ['epoch, ...optional }]', "epoch, ...optional, later: ['new'] }]"],
  ],
  'src/protocols/membership/entries.ts': [
    ['return { ...info, left }', "return { ...info, left, later: { is: 'new' } }"],
  ],
};

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const [, patches] = Object.entries(changes).find(([file]) => url.endsWith(`/${file}`)) ?? [];
    if (patches === undefined) return loaded;
    let source = String(loaded.source);
    for (const [old, later] of patches) {
      if (!source.includes(old))
        throw new Error(`${url} has no '${old}' any more: say here what a later version may add.`);
      source = source.replace(old, later);
    }
    return { ...loaded, source };
  },
});

import type { ObjectInfo, ObjectStore } from './object-store.ts';

/** Returns a folder of a store as a store. `prefix` ends with `/`. */
export function prefixedStore(store: ObjectStore, prefix: string): ObjectStore {
  const outer = (object: ObjectInfo): ObjectInfo => ({ ...object, key: prefix + object.key });
  const inner = (object: ObjectInfo): ObjectInfo => ({ ...object, key: object.key.slice(prefix.length) });
  return {
    location: `${store.location}/${prefix.slice(0, -1)}`,
    get: (key, signal) => store.get(prefix + key, signal),
    stat: (key, signal) => store.stat(prefix + key, signal).then((object) => object && inner(object)),
    put: (key, bytes, signal) => store.put(prefix + key, bytes, signal),
    create: (key, bytes, signal) => store.create(prefix + key, bytes, signal),
    replace: (object, bytes, signal) => store.replace(outer(object), bytes, signal),
    delete: (object, signal) => store.delete(outer(object), signal),
    async *list(folder, signal) {
      for await (const object of store.list(prefix + folder, signal)) yield inner(object);
    },
    close: () => store.close(),
  };
}

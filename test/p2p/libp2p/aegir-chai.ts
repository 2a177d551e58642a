/** What libp2p's compliance suites import as `aegir/chai`. package.json installs chai 4 in the place of aegir. */
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);
// Vitest has another copy of chai, which these changes do not reach.
const chai: Chai.ChaiStatic = require('aegir');

chai.Assertion.addMethod('equalBytes', function (expected: Uint8Array) {
  new chai.Assertion([...this._obj]).to.deep.equal([...expected]);
});
// The suites call these, as in `to.be.true()`.
for (const [name, value] of Object.entries({ true: true, false: false, null: null, undefined })) {
  Reflect.deleteProperty(chai.Assertion.prototype, name);
  chai.Assertion.addMethod(name, function () {
    (this as unknown as Chai.Assertion).equal(value);
  });
}
Reflect.deleteProperty(chai.Assertion.prototype, 'exist');
chai.Assertion.addMethod('exist', function () {
  (this as unknown as Chai.Assertion).satisfy((value: unknown) => value !== undefined && value !== null);
});
chai.use(require('chai-as-promised').default);

export const { expect } = chai;

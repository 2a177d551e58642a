/** The types of React declare an empty `Element`, which Playwright then gives to the tests that measure pages. */
interface Element {
  readonly scrollWidth: number;
  readonly clientWidth: number;
}

/** No release that had the deprecated exports ran in a browser. */
export {};

/** The Yjs client id under which a stock provider's copy notes its generation. No document of the mesh takes it in. */
export const markClient = 0x71756f72;

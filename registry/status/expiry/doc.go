// Package expiry decides when the end of a certificate is announced, and words the remedy.
//
// A [Person] needs a new certificate from an admin. A [Machine] renews its own while it runs, and needs
// a token only if it was off for too long. Clients, the API and status all ask this package, so
// they agree. Issuing and refusing certificates is left to packages pki and server.
//
// A person's problem ends when the name is revoked, or has a certificate that lasts longer. For a
// certificate of up to 30 days, it also ends at the expiry. A machine that will need a token is announced
// 30 days ahead.
package expiry

// Package reports sums up what the ingress machines say about their proxies: which machines serve,
// and which routes fail there.
//
// It reads only the machines' records, so it makes no call, however many machines there are. The
// report of a machine that is out of reach is no evidence, and is left out. Package attention puts
// the outages of sites in words.
package reports

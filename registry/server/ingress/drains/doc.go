// Package drains lets a machine wait until no proxy has requests for a unit that it is about to stop.
//
// The machine asks a control machine, which asks all ingress machines side by side, and each of
// those asks its proxy. Every answer is a stream with a beat that begins at the proxy, so whatever
// dies or hangs on the way is given up after [ingress.WithdrawMax]. The calls change nothing:
// proxies learn of the withdrawal from their tables.
package drains

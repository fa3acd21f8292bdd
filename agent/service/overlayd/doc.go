// Package overlayd is clusterd-overlay.service. It makes a machine carry the overlay networks that
// clusterd has written to [overlay.Networks], and runs only while there are some.
//
// The work has three stages, each in a goroutine of its own, so that a later one never holds up
// an earlier one:
//
//  1. A changed file goes to the balancer at once. If only instances have changed, that is all.
//  2. The tunnel gets its peers and routes. This stage also runs after changes of the machine's
//     links and routes, when the userspace tunnel has ended, and when probes find another MTU.
//  3. nsrun gets the networks' definitions, and writes their rules.
//
// A new machine subnet passes the last two stages twice: it gets peers and routes only when it has rules,
// and its containers start after that. A machine subnet that goes loses its rules last.
//
// The process also holds a small table that no firewall reload can remove; see holdGuard.
// On an ingress machine, it tells the balancer which user the proxy has; see proxyUser.
//
// Each stage compares what is wanted with what is there, and retries after an error. So the
// service can stop at any moment: traffic goes on, and the next process continues. When the last
// file is gone, it removes everything and exits.
package overlayd

// Package names tells programs of this machine, and its containers, where units are:
// api.cluster.internal, or api alone, leads to the machines where api.service runs and is healthy.
//
// A [Zone] says what a question asks and what the answer is. The [Cache] knows where the
// names lead that were asked here, or that this machine's units are likely to ask: a control machine
// tells it of those, and of no others, and it keeps what it was told last while none answers. A [Server] puts both
// behind the DNS, and passes every other question on to the machine's own name servers,
// and its answer back.
//
// A name of ours leads nowhere else while its unit is down: not through the machine's search
// domains, and not from an alias on a container network to the cluster's unit of that name.
//
// To a unit of a set that was applied with --as, a name means that set's unit if it has or had one.
//
// A routed name leads to the ingress if outside DNS has no address for it, or an admin says so.
//
// A member of an overlay network gets that network's names first, with their service addresses.
// They come from the files of package agent/network/overlay, so no control machine is asked.
//
// The DNS itself is the work of github.com/miekg/dns. Which units a name has, and which of
// them are healthy, is decided at the control machine, see
// [github.com/clusterd/clusterd/registry/status/netstatus.Names.Named].
//
// # Answers
//
// Outside overlay networks, a suspect or drained machine is in an answer only if there is no other. A
// machine whose lease has expired is in it only while the standbys of a replicated volume keep its
// units running. A PTR query for a machine's address gets the names of its units. On an overlay
// network, AAAA and SRV queries get an empty answer.
//
// Containers on a user-defined network have via-search.cluster.internal in their search list, which
// tells a query for cache from one for cache.cluster.internal.
//
// When a routed name leads to the ingress, an ingress machine answers with its own address, and
// another machine with up to 8 live ingress machines. While a TCP route has port 22, the answer is the
// floating address. HTTPS queries and those for the other address family get an empty answer, and all
// other types go to outside DNS. While outside DNS is down, a name whose last outside address was no
// ingress machine's does not move to the ingress.
//
// # Outages
//
// A machine follows the names that were queried there in the last ten minutes, and up to 400 in
// advance, first those of its own units and their dependencies. A set with more than 100 names is not
// followed in advance. Outside overlay networks, a global unit is kept for an outage only once it was
// queried, and a name with more than 16 instances only if it was queried in the ten minutes before.
//
// If a control machine fails or answers too late, an uncached short name gets SERVFAIL and the
// resolver's search ends there, because the name could be a unit's. If the server can't start, its
// socket stops after 40 attempts in a minute, and the machine's first upstream server answers
// containers.
package names

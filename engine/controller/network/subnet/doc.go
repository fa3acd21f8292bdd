// Package subnet gives out the addresses of overlay networks.
//
// A [Network] has blocks, which are cut into pieces of equal size. A piece is one machine's
// machine subnet, or a pool of service addresses. [Cluster.Plan] returns what a network should have, given
// what it has and who needs it. After a restore, [Cluster.Adopt] first corrects it by what
// machines hold. Both do no I/O, and take time in proportion to the one network.
//
// Each search starts at a hash of the name that it is for. So an address that was just freed is
// unlikely to be the next one given, and a name that returns is likely to get its old address.
//
// Package network reads and writes the records, and decides which machines are believed.
package subnet

// Package dump repeats netlink listings that the kernel has marked as inconsistent.
//
// The kernel sends links, addresses and routes in parts. If they change in between, which
// they do whenever a container starts or ends, entries may be missing, and it sets
// NLM_F_DUMP_INTR. [Consistent] then lists again.
package dump

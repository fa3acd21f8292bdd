// Package doctor looks at a machine for what keeps it from its part in a cluster, or soon
// will: a missing kernel feature, a clock that runs by itself, a port that others can't
// reach. Each finding comes with its fix. The checks need Linux; a client on any system reads
// their findings.
package doctor

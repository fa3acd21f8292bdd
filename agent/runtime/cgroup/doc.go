// Package cgroup finds out which control groups processes are in, and where these are
// visible, in each layout that machines have: v1, v2, and systemd's hybrid of both.
//
// Package runtime decides what a container is shown of them, and what is moved where.
package cgroup

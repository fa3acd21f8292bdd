// Package oracle compares what a compose project does under clusterctl with what it does under docker.
//
// A batch of projects goes through the [Steps] in a lab: with [Docker] on one machine, or with
// [Cluster] on three. Every container runs package probe. After each step, the probes' facts
// make a [Report]. [Compare] lists the differences, and judges each: it is in the table of
// [Intended] differences, or the plan has named it, or it is a fault.
//
// Our own projects are in testdata/projects.txtar, with docker's reports beside them. After
// changing a project or the probe, renew the reports, and review their diff:
//
//	make test-all TESTS=TestDockerReports ARGS=-record-docker
//
// [Foreign] prepares the file of a stranger, so that it runs nothing but probes.
package oracle

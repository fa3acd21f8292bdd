// Package provision gives a cluster what an application needs before its release: secrets, the first
// content of volumes, and networks that it shares with other applications.
//
// The compose converter lists these needs; see compose.Needs. A [Plan] has those that the cluster lacks.
package provision

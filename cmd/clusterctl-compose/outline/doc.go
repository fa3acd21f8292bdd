// Package outline tells clusterctl compose where a project is, and which services and volumes it has.
//
// It makes no units; that is package convert's job.
package outline

// Package ingresscmd has the commands ingress, which enables and describes the cluster's HTTPS
// proxy, and routes, which lists what it serves.
package ingresscmd

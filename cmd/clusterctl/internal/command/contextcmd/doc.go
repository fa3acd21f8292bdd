// Package contextcmd has the command "clusterctl context". Package contexts has the files.
package contextcmd

// Package imagepush sends container images to the cluster, and waits until enough machines keep them.
//
// [Push] transfers only the layers that the cluster lacks. It serves clusterctl image push, the builds
// of a deployment, and the programs that travel with unit files.
package imagepush

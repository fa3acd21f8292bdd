// Package convert turns a compose project into Quadlet units.
//
// A service's keys become the flags that docker would get, and package container writes the lines
// for those, so a flag means the same here as in clusterctl run. Each line remembers its key. A key
// that nothing here takes is named in a warning, also one that a later compose-go adds.
//
// [Project] lists the steps. Each service is converted by a value of type service, which has a part for each
// larger subject, such as its mounts, its networks and its routes.
//
// It leaves loading to package model, paths beside the file to package paths, proxies' labels to
// package routes, and checking the units to clusterctl.
//
// Each unit gets a section [X-Compose] with the keys Service, AwaitsHealth, MustBeHealthy, Optional and
// Retries. They apply to the units in After=, and a change in that section restarts nothing.
//
// Scaling keeps the running replicas, so the unit NAME is followed by NAME-2. It is replaced by a template
// only for keys that need one, such as max_replicas_per_node.
package convert

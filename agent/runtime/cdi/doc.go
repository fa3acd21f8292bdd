// Package cdi turns names of the Container Device Interface into what they add to a container.
//
// The CDI library reads the machine's files. [Resolve] translates their edits for package runtime,
// and refuses those that nsrun can't apply. The library would slow every start, so nsrun doesn't
// import this package: it asks the program nsrun-device.
//
// Package runtime applies the edits and runs the hooks.
//
// Hooks get the OCI state on standard input, and a bundle whose config.json has root, process and hostname.
// The stages prestart and createRuntime run on the machine once the container's mounts are made, and
// poststart once its program has started. The stage poststop runs when nsrun run returns or at nsrun cleanup,
// and otherwise at the next start with hooks; its failure is only a warning.
package cdi

// Package needrestart holds the configuration that keeps needrestart from restarting containers,
// the cluster's units and our own services. Packages and make install copy the file; the lab takes
// it from here.
package needrestart

import _ "embed"

// Path is where the configuration is installed.
const Path = "/etc/needrestart/conf.d/clusterd.conf"

// Config is the configuration, in Perl.
//
//go:embed clusterd.conf
var Config string

package cli

import "github.com/spf13/cobra"

// foreignFlag is what to use here for a flag of fleetctl, docker or kubectl.
type foreignFlag struct {
	// needs is the flag that the advice names; a command without it gets no advice. Empty: none.
	needs  string
	advice string
}

// foreignFlags has each flag without its dashes.
var foreignFlags = map[string]foreignFlag{
	// fleetctl
	"l":                        {"full", "use --full; to select units, give a pattern such as 'web@*'"},
	"block-attempts":           {"timeout", "limit the wait by time, such as --timeout 30s"},
	"request-timeout":          {"timeout", "use --timeout, such as --timeout 30s"},
	"tunnel":                   {"endpoint", "use --endpoint ssh://USER@HOST"},
	"ssh-username":             {"endpoint", "use --endpoint ssh://USER@HOST"},
	"known-hosts-file":         {"", "set UserKnownHostsFile in ~/.ssh/config"},
	"strict-host-key-checking": {"", "set StrictHostKeyChecking in ~/.ssh/config"},
	"ca-file":                  {"ca", "use --ca"},
	"cert-file":                {"cert", "use --cert"},
	"key-file":                 {"key", "use --key"},
	"sudo":                     {"", "it is not needed"},
	// docker
	"d":        {"no-block", "units always run in the background; to skip the wait for their start, use --no-block"},
	"detach":   {"no-block", "units always run in the background; to skip the wait for their start, use --no-block"},
	"H":        {"endpoint", "use --endpoint"},
	"format":   {"output", "use --output"},
	"json":     {"output", "use --output json"},
	"no-trunc": {"full", "use --full"},
	// kubectl
	"replicas":          {"", "the number is an argument of scale: see clusterctl scale --help"},
	"filename":          {"", "give the file or directory as an argument"},
	"f":                 {"allow-unknown", "give the file or directory as an argument"},
	"namespace":         {"", "units are grouped in applications: see clusterctl list-sets"},
	"all-namespaces":    {"", "lists show the units of all applications"},
	"A":                 {"no-legend", "lists show the units of all applications"},
	"selector":          {"", "select units by a pattern, such as 'web@*'"},
	"kubeconfig":        {"config", "use --config or --context"},
	"no-headers":        {"no-legend", "use --no-legend"},
	"wait":              {"no-block", "the command waits unless you give --no-block"},
	"ignore-daemonsets": {"deadline", "it is not needed: global units stay"},
}

// foreignFlagAdvice is empty unless an unknown flag is another program's, and has an equivalent in cmd.
func foreignFlagAdvice(cmd *cobra.Command, name string) string {
	flag := foreignFlags[name]
	if flag.needs != "" && cmd.Flag(flag.needs) == nil {
		return ""
	}
	return flag.advice
}

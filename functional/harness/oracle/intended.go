package oracle

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
)

// Row is a difference that no plan mentions.
type Row struct {
	Subject, Docker, Here string
	covers                func(*Project, Difference) bool
}

// Intended is the table that compose-files.md prints.
var Intended = []Row{
	{"an unfinished service without `restart`, or with `on-failure`, after a reboot",
		"stays stopped", "starts", func(_ *Project, d Difference) bool {
			return d.Kind == "running" && d.Step == Reboot && d.Docker == ""
		}},
	{"`up -d` with a `healthcheck` that never passes", "succeeds",
		"starts the services, and [fails](#dependencies-and-health-checks)", func(p *Project, d Difference) bool {
			return d.Key == failure && d.Here == failsCheck && slices.ContainsFunc(p.services(), hasMissingCheck)
		}},
	{"the capabilities `MKNOD` and `AUDIT_WRITE`", "granted", "only with `cap_add`", func(p *Project, d Difference) bool {
		isAdded := slices.ContainsFunc(p.model.Services[d.Service].CapAdd, func(name string) bool { return strings.HasSuffix(name, d.Subject) })
		isMissing := d.Kind == "capability" && d.Here == "" && !isAdded
		return isMissing && (d.Subject == "MKNOD" || d.Subject == "AUDIT_WRITE")
	}},
	{"the variable `container`", "unset", "`docker`", func(_ *Project, d Difference) bool {
		return d.Kind == "variable" && d.Subject == "container" && d.Docker == ""
	}},
	{"the variable `CLUSTER_FENCE_TOKEN`", "unset", "set with a standby or `Fencing`", func(_ *Project, d Difference) bool {
		return d.Kind == "variable" && d.Subject == "CLUSTER_FENCE_TOKEN" && d.Docker == ""
	}},
	{"the mode of a secret from a file", "the file's", "0444, or its `mode`", func(p *Project, d Difference) bool {
		return d.Kind == "mode" && slices.ContainsFunc(p.model.Services[d.Service].Secrets, func(s types.ServiceSecretConfig) bool {
			isOfFile := p.model.Secrets[s.Source].File != "" && fileMount("/run/secrets", s.Source, s.Target).target == d.Subject
			return isOfFile && (s.Mode != nil || d.Here == "-r--r--r--")
		})
	}},
	{"the mode of a tmpfs after a restart", "can become 0755", "stays", func(p *Project, d Difference) bool {
		isTmpfs := slices.Contains(p.mounts(p.model.Services[d.Service]), mount{target: d.Subject, isTmpfs: true})
		hasRestarted := d.Step == Crash || d.Step == Restart || d.Step == Reboot
		isReset := d.Kind == "mode" && d.Docker == "drwxr-xr-x"
		return isTmpfs && hasRestarted && isReset
	}},
	{"the default host name after an update", "changes", "stays", func(_ *Project, d Difference) bool {
		return d.Kind == containerview.SameHostName && d.Step == Update && d.Here == "true"
	}},
	{"a service's name, without `endpoint_mode: dnsrr`", "resolves to the address of each replica",
		"resolves to [one address](naming.md#compose-services)", func(p *Project, d Difference) bool {
			deploy := p.model.Services[d.Peer].Deploy
			isDirect := deploy != nil && deploy.EndpointMode == "dnsrr"
			arrives := d.Docker != "no" && d.Here != "no"
			return d.Kind == containerview.Resolves && arrives && !isDirect
		}},
}

// hasMissingCheck says that a service's check runs a program that our images lack.
func hasMissingCheck(s types.ServiceConfig) bool {
	return s.HealthCheck != nil && slices.Contains(s.HealthCheck.Test, "/missing")
}

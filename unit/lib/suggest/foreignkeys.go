package suggest

import "strings"

// ForeignKey says what to write for a key of compose, docker, Kubernetes or Nomad; it is empty
// for any other key. It comes before the search for a similar key, which would answer Replicas= with
// Replaces=.
func ForeignKey(key string) string {
	word := strings.NewReplacer("_", "", "-", "").Replace(strings.ToLower(key))
	switch word {
	case "replicas", "replica", "replicacount", "count", "scale":
		return "use Instances= in [X-Cluster] of a template, such as web@.service; for replicas of data, use Copies="
	case "daemonset":
		return "use Global=yes in [X-Cluster]"
	case "nodeselector", "nodeaffinity", "constraint", "constraints", "placement":
		return "use MachineMetadata= or Prefer= in [X-Cluster]"
	case "node", "nodename":
		return "use MachineID= in [X-Cluster]"
	case "affinity", "podaffinity":
		return "use MachineOf= in [X-Cluster]"
	case "antiaffinity", "podantiaffinity", "maxreplicaspernode":
		return "use Conflicts= in [X-Cluster]"
	case "topologykey", "topologyspreadconstraints":
		return "use Spread= in [X-Cluster]"
	case "ingress", "domain", "virtualhost":
		return "use Route= in [X-Cluster]"
	case "maxunavailable", "poddisruptionbudget":
		return "use MinAvailable= in [X-Cluster]"
	case "maxsurge", "strategy", "updateconfig":
		return "use UpdateOrder= in [X-Cluster]"
	case "minreadyseconds":
		return "use UpdateSettle= in [X-Cluster]"
	case "resources", "reservations":
		return "use Requests= in [X-Cluster], or MemoryMax= and CPUQuota= in [Service]"
	case "volume", "volumes", "volumemounts", "persistentvolumeclaim":
		return "use StateDirectory= in [Service], or Volume= in [Container]"
	case "livenessprobe", "readinessprobe", "healthcheck":
		return "use HealthCheck= in [X-Cluster]"
	case "dependson":
		return "use After= in [Unit], or in [X-Cluster] for a unit on another machine"
	case "ports", "containerport":
		return "use PublishPort= in [Container], or Route= in [X-Cluster]"
	case "restart", "restartpolicy":
		return "use Restart= in [Service]"
	case "schedule", "cron", "cronjob":
		return "use OnCalendar= in a .timer file"
	}
	return ""
}

package manual

import (
	"slices"
	"strings"
)

// synonyms has, for each topic, the words that people use for its subject. A word that is also a
// command's name adds the topic to that command's help.
var synonyms = map[string]string{
	"api":            "openapi compatibility",
	"authentication": "access-rule access-rules basic-auth forward-auth htpasswd sso oauth allowlist whitelist",
	"backups":        "backup restic s3",
	"benchmarks":     "sizing performance ssd wear",
	"by-hand":        "ansible cloud-init",
	"cdn":            "cloudflare loadbalancer",
	"checklist":      "production",
	"ci":             "deployer github github-actions gitlab",
	"cluster-store":  "etcd",
	"concepts":       "glossary",
	"containers":     "nsrun healthcheck health-check gpu",
	"dashboard":      "ui web",
	"domains":        "ssl tls acme letsencrypt lets-encrypt domain route routes website ingress reverse-proxy",
	"first-cluster":  "deploy deployment tutorial",
	"failures":       "failover ha high-availability",
	"fencing":        "split-brain",
	"firewalls":      "firewall ufw nftables firewalld",
	"floating":       "vip virtual-ip",
	"grants":         "grant quota",
	"install":        "installation uninstall",
	"jobs":           "cron crontab cronjob timer schedule",
	"logging":        "audit journal-upload logs",
	"machines":       "machine node nodes drain reboot",
	"metrics":        "prometheus grafana",
	"migration":      "docker swarm nomad kubernetes",
	"naming":         "names dns service-discovery load-balancing",
	"networks":       "network overlay wireguard tunnel bridge pods",
	"non-goals":      "autoscaling autoscale",
	"notifications":  "notify alerts ntfy slack discord",
	"placement":      "replicas replica scale scaling affinity constraints",
	"postgres":       "postgresql database mysql mariadb",
	"problems":       "problem acknowledge crash-loop",
	"previews":       "preview review-apps",
	"quadlet":        "podman",
	"secrets":        "secret env environment-variables password passwords",
	"security":       "certificate pki",
	"sets":           "apply files application applications",
	"settings":       "configuration clusterd.conf",
	"staging":        "git gitops",
	"systems":        "package deb rpm purge requirements",
	"updates":        "rollback zero-downtime canary",
	"users":          "rbac roles",
	"volumes":        "volume primary standby",
	"vpn":            "tailscale nat vps",
}

// TopicFor returns the topic for which a word is a synonym; empty: none.
func TopicFor(word string) string {
	for topic, words := range synonyms {
		if slices.Contains(strings.Fields(words), word) {
			return topic
		}
	}
	return ""
}

package repository

import (
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// DrillPrefix begins the ID of a cluster that clusterd restore --drill has made. The ID is in each
// machine's certificate, so machines know of the drill without the registry.
const DrillPrefix = "drill-"

// IsDrill says that a cluster only reads repositories, because its secrets name those of production.
func IsDrill(clusterID string) bool { return strings.HasPrefix(clusterID, DrillPrefix) }

// CheckWriter returns an error for a cluster that must not write to any repository.
func CheckWriter(clusterID string) error {
	if IsDrill(clusterID) {
		return api.Conflict("this cluster is a drill, which reads backups and makes none; to replace a lost cluster, run clusterd restore without --drill on a new machine")
	}
	return nil
}

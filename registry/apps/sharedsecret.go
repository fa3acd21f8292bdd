package apps

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// restartClientsTogether finds the steps whose units share a new secret with their database; see
// [deploy.DatabaseOf]. The replicas of such a service no longer wait for each other.
func restartClientsTogether(steps []*step, texts texts) {
	userOf := func(name unit.Name) (user deploy.SecretUser) {
		m, isMember := texts.members[name]
		if !isMember || m.Want.GetTarget() != registry.Target_LAUNCHED {
			return user
		}
		user.Runs = texts.file(name, m.Want.Version).Runs()
		if m.Before.GetTarget() == registry.Target_LAUNCHED {
			user.Renewed = registry.RenewedSecrets(m.Before.Version.Secrets, m.Want.Version.Secrets)
		}
		return user
	}
	for _, s := range steps {
		for _, m := range s.members {
			if s.database == "" {
				s.database, _ = deploy.DatabaseOf(m.name, userOf)
			}
		}
	}
	for _, s := range steps {
		isReplica := func(other *step) bool { return other.database != "" && other.service.Name == s.service.Name }
		if s.database != "" && s.service.Exists() {
			s.after = slices.DeleteFunc(s.after, isReplica)
		}
	}
}

package applications

import "github.com/clusterd/clusterd/functional/harness/workloads"

// refusesItsDeployer holds after a rotation of the keys.
func refusesItsDeployer(s *workloads.AgingSite) {
	s.Helper()
	if r := s.Try(s.AsDeployer("list-units")...); r.Code == 0 {
		s.Errorf("a certificate of the old authority still works: %v", r)
	}
}

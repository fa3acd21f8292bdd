package apitest

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

const (
	M1 = registry.MachineID("11111111222233334444555566667777")
	M2 = registry.MachineID("22222222222233334444555566667777")
)

func State(m registry.MachineID, assigned, active, sub string, done uint64) api.UnitState {
	return api.UnitState{Machine: m, Address: "10.0.0.1", MachineIs: "alive", Assigned: assigned, Generation: 3, Reported: active != "", Load: "loaded", Active: active, Sub: sub, Done: done, Result: "success"}
}

func With(s api.UnitState, change func(*api.UnitState)) api.UnitState {
	change(&s)
	return s
}

// Overtaken gives a state the reason of a start that another request has canceled.
func Overtaken(s *api.UnitState) {
	s.Reason = "another request took its place"
	s.ReasonKind = registry.KindOvertaken
}

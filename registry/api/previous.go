package api

// PreviousSet has the fields of a [Set] that only clusterctl 0.5 reads. Without them it converts
// compose files for servers that lack these features, which changes the texts of units.
type PreviousSet struct {
	ReadsCompose      bool `json:"readsCompose,omitempty"`
	ReadsEndpointMode bool `json:"readsEndpointMode,omitempty"`
	ReadsSticky       bool `json:"readsSticky,omitempty"`
	TakesTurns        bool `json:"takesTurns,omitempty"`
}

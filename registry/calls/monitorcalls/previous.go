package monitorcalls

// carryOver lists an acknowledgement of 0.5, which has no code, under the ID of its subject. It covers
// that subject until the leader has stored it under the ID of the present problem.
func (all *Acknowledgements) carryOver(id AcknowledgementID, a Acknowledgement) {
	if a.Code != "" || a.Subject == "" {
		return
	}
	if all.CarriedOver == nil {
		all.CarriedOver = map[AcknowledgementID]AcknowledgementID{}
	}
	all.CarriedOver[NewAcknowledgementID(a.Subject)] = id
}

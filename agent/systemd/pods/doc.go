// Package pods decides whether a pod is ready for calls.
//
// Names and routes lead to the pod's unit, which is active before any of its containers starts. So
// the agent adds [Unready] to the pod's report, and control machines leave the pod out meanwhile.
// That is not the pod's health: releases start the containers only once their pod counts as sound.
package pods

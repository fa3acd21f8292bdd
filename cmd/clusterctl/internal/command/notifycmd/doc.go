// Package notifycmd has clusterctl notify, which manages the receivers of notifications.
package notifycmd

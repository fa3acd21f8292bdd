# Prints how clusterd and its services run, as lines of "key value", and changes nothing.
set +e
/usr/bin/clusterd version
systemctl show --value -p ExecStart clusterd.service | sed -n 's/^{ path=\([^ ]*\).*/program \1/p'
echo "run $(systemctl show --value -p InvocationID clusterd.service)"
echo "state $(systemctl is-active clusterd.service)"
/usr/sbin/policy-rc.d clusterd.service restart
[ $? = 101 ] && echo forbidden
{ /usr/bin/clusterd service list || echo clusterd.service; } | while read -r unit _; do
	for property in $(systemctl show -p MainPID -p SubState "$unit"); do
		case $property in
		SubState=failed | SubState=auto-restart*) echo "failed $unit" ;;
		MainPID=[1-9]*) case $(readlink "/proc/${property#*=}/exe") in *" (deleted)") echo "outdated $unit" ;; esac ;;
		esac
	done
done
true

packages mosquitto
install -d -o mosquitto /mosquitto/config /mosquitto/data /mosquitto/log

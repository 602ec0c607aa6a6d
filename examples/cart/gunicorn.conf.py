"""The settings of the web server, which reads this file from its working directory."""

wsgi_app = "shop:app"
# All threads share one client.
threads = 8
# A click must not be sent on an idle connection that the shop is just closing.
keepalive = 0
control_socket_disable = True

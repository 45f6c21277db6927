# A cluster for `quorate run --cluster`, as `quorate attach` found it. Correct what is wrong.
name: {{ name }}
# Quorate injects faults only if this is `true`. Set it only for a cluster that you can afford to lose.
allow-disruption: false
distribution: {{ distribution }}
# The address that clients use for the API, or `masters` if they use any master that answers.
api: {{ api }}
{%- if api_port != 6443 %}
api-port: {{ api_port }}
{%- endif %}
{%- if kubeconfig %}
kubeconfig: {{ kubeconfig }}
{%- endif %}
network: {{ network }}
{%- if directory %}
vagrant: {{ directory }}
{%- endif %}
# Quorate breaks only these machines. They have the names of their nodes.
machines:
{%- for machine in machines %}
  {{ machine.name }}: { role: {{ machine.role }}, ip: {{ machine.ip }}, {{ machine.login }}
{%- if machine.zone %}, labels: { topology.kubernetes.io/zone: "{{ machine.zone }}" }{% endif %} }
{%- if not machine.has_power %}
  # To let Quorate switch {{ machine.name }} off and on, add the commands for it to the line above, for example:
  #   power: { off: virsh destroy {{ machine.name }}, on: virsh start {{ machine.name }}, state: virsh domstate {{ machine.name }} }
{%- endif %}
{%- endfor %}

// The navigation of the site. collect.js verifies that it lists every page of the manual.

// section returns one group of the sidebar. The keys of titles are file names in the directory, without ".md".
function section(text, directory, titles) {
  const items = Object.entries(titles).map(([page, title]) => ({ text: title, link: `/${directory}/${page}` }))
  return { text, collapsed: true, items }
}

export const sidebar = [
  { items: [{ text: 'What is had?', link: '/index' }, { text: 'Common questions', link: '/questions' }] },
  {
    ...section('Introduction', 'introduction', {
      comparison: 'Comparison with other products',
      requirements: 'Requirements, RHEL and Ubuntu',
    }),
    collapsed: false,
  },
  {
    ...section('Get started', 'get-started', {
      linux: 'Your first cluster on Linux',
    }),
    collapsed: false,
  },
  section('Concepts', 'concepts', {
    architecture: 'How had works',
    recovery: 'Automatic recovery',
    'split-brain': 'Quorum and split-brain protection',
    timing: 'Failover timing and failures',
    security: 'Security model',
  }),
  section('Set up', 'setup', {
    install: 'Install and uninstall on Linux',
    witness: 'Choose and set up a witness',
    unattended: 'Scripts, cloud-init and Ansible',
    probes: 'Health checks (probes)',
    'application-files': 'Uploads and other files',
    mirror: 'Mirror a data directory',
    notifications: 'Notifications',
    monitoring: 'Prometheus, Nagios, Checkmk and Zabbix',
    console: 'Web console',
    users: 'Users and remote access',
    fencing: 'Fencing and watchdog',
    ocf: 'OCF agents',
    'production-checklist': 'Production checklist and failover tests',
  }),
  section('Topologies', 'setup', {
    topologies: 'Choose a topology',
    protect: 'Protect a running service',
    'active-active': 'Two active Tomcats behind Apache',
    containers: 'Docker or Podman',
    'load-balancers': 'Load balancers',
    clouds: 'Clouds, DNS and other networks without ARP',
  }),
  section('Migrate', 'setup', {
    'migrate-keepalived': 'From keepalived',
    'migrate-pacemaker': 'From Pacemaker',
    'migrate-wsfc': 'From WSFC',
  }),
  section('Operate', 'operate', {
    'start-stop': 'Start, stop, drain and maintenance mode',
    switchover: 'Switchover',
    'waiting-clients': 'Clients wait during a cold start',
    patch: 'Patch or reboot a node',
    'deploy-war': 'Deploy a WAR or a certificate',
    sync: 'Copy changes to the standby',
    certificates: 'Renew HTTPS certificates',
    'keep-users-logged-in': 'Keep users logged in',
    configuration: 'Change the configuration',
    upgrade: 'Upgrade',
    nodes: 'Add, replace or remove a node',
    addresses: 'Change addresses',
    keys: 'Replace the keys of the cluster',
    backup: 'Back up and restore',
    windows: 'Install and operate on Windows',
  }),
  section('Troubleshoot', 'troubleshoot', {
    symptoms: 'By symptom',
    'lost-quorum': 'Recover a node or lost quorum',
    'incident-codes': 'Incident codes',
    'support-bundle': 'Support bundle',
  }),
  section('Reference', 'reference', {
    hactl: 'hactl',
    had: 'had',
    'cluster-toml': 'cluster.toml',
    'had-toml': 'had.toml',
    'json-output': 'JSON output',
    api: 'HTTP API',
    metrics: 'Metrics',
    'exit-codes': 'Exit codes',
    'files-and-ports': 'Files, ports and limits',
    compatibility: 'Compatibility',
    glossary: 'Glossary',
    limitations: 'Known limitations',
  }),
  section('Project', 'project', {
    guarantees: 'Guarantees',
    benchmarks: 'Benchmarks',
    testing: 'How it is tested',
    changelog: 'Changelog',
    contributing: 'Contributing',
  }),
]

export const sidebarPages = sidebar.flatMap((group) => group.items.map((item) => `${item.link.slice(1)}.md`))
